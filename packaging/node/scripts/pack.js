// Writes npm's packages to a folder: the library, and the archive for this platform.
//
//   node packaging/node/scripts/pack.js DIR    # after packaging/archive/build DIR
"use strict";

const { execSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { VERSION } = require("../lib/generated/table.js");
const { EXECUTABLE, PLATFORM_PACKAGE } = require("../lib/program.js");

const LIBRARY = path.join(__dirname, "..");

/**
 * Copy a tree, with copies in place of symbolic links, which npm would leave out.
 * @param {string} source
 * @param {string} target
 */
function copy(source, target) {
  if (!fs.statSync(source).isDirectory()) return fs.copyFileSync(source, target);
  fs.mkdirSync(target);
  for (const name of fs.readdirSync(source)) copy(path.join(source, name), path.join(target, name));
}

/**
 * @param {string} source
 * @param {string} folder
 */
function pack(source, folder) {
  // On Windows, npm is a batch file and needs a shell, which must not see the folder's name.
  const env = { ...process.env, npm_config_pack_destination: folder };
  execSync("npm pack --loglevel=error", { cwd: source, env, stdio: "inherit" });
}

/**
 * Copy the library, with the command that this system can run. npm allows only one for all systems.
 * @param {string} target
 */
function stageLibrary(target) {
  const manifest = JSON.parse(fs.readFileSync(path.join(LIBRARY, "package.json"), "utf8"));
  if (process.platform === "win32") manifest.bin.kbroker += ".js";
  fs.mkdirSync(target);
  const names = [...manifest.files, "LICENSE", "README.md"];
  for (const name of names) copy(path.join(LIBRARY, name), path.join(target, name));
  fs.writeFileSync(path.join(target, "package.json"), JSON.stringify(manifest, null, 2));
}

/** Return the C library of this Linux, on which the archive was built, in the way that npm finds it. */
function libc() {
  const report = /** @type {any} */ (process.report.getReport());
  return report.header.glibcVersionRuntime ? "glibc" : "musl";
}

const [given, ...others] = process.argv.slice(2);
if (!given || others.length > 0 || !fs.existsSync(path.join(given, "kbroker", EXECUTABLE))) {
  console.error("Usage: node pack.js DIR, after packaging/archive/build DIR has written DIR/kbroker/kbroker");
  process.exit(2);
}
const folder = path.resolve(given);
const staging = fs.mkdtempSync(path.join(os.tmpdir(), "kbroker-npm-"));
try {
  copy(path.join(folder, "kbroker"), path.join(staging, "kbroker"));
  const manifest = {
    name: PLATFORM_PACKAGE,
    version: VERSION,
    description: "The program kbroker, with its own interpreter",
    private: true,
    os: [process.platform],
    cpu: [process.arch],
    libc: process.platform === "linux" ? [libc()] : undefined,
    preferUnplugged: true,
  };
  fs.writeFileSync(path.join(staging, "package.json"), JSON.stringify(manifest, null, 2));
  fs.copyFileSync(path.join(LIBRARY, "LICENSE"), path.join(staging, "LICENSE"));
  const readme = `# ${PLATFORM_PACKAGE}\n\n${manifest.description}. Install it beside the library \`kbroker\`, which runs it.\n`;
  fs.writeFileSync(path.join(staging, "README.md"), readme);
  pack(staging, folder);
  stageLibrary(path.join(staging, "library"));
  pack(path.join(staging, "library"), folder);
} finally {
  fs.rmSync(staging, { recursive: true });
}
