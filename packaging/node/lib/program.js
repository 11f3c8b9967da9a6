"use strict";

const fs = require("node:fs");
const path = require("node:path");

const INSTALL_HINT =
  "In a clone of kbroker, run `pip install .` or `packaging/build DIR program`. " +
  "Then set KBROKER_PROGRAM to the path of the installed kbroker, or to DIR/kbroker/kbroker.";

// No package.json names it as a dependency, because npm would look for that name in its registry.
const PLATFORM_PACKAGE = `kbroker-${process.platform}-${process.arch}`;
const SUFFIX = process.platform === "win32" ? ".exe" : "";
const EXECUTABLE = `kbroker${SUFFIX}`;
const COMMAND = "kbroker-command"; // the file in bin/
const NPM_COMMANDS = path.join("node_modules", ".bin");
const INTERPRETER = path.join("_internal", "python"); // the packaged program is a script that starts it
const HEAD_BYTES = 4096; // an ELF file names its loader this early
const GLIBC_LOADER = /^.ELF.*?(\/lib[\w/]*\/ld-linux[\w.-]+)/s;

/**
 * Return the program to run: the option, KBROKER_PROGRAM, the platform package's, or the PATH's.
 * @param {string | undefined} option
 */
function findProgram(option) {
  return option || process.env.KBROKER_PROGRAM || platformProgram() || "kbroker";
}

/**
 * Return the file of a program as a shell would find it, or undefined.
 * @param {string} program
 */
function locate(program) {
  const given = process.env.PATH ?? "";
  const search = process.platform === "win32" ? given.replaceAll('"', "") : given;
  const folders = path.basename(program) === program ? search.split(path.delimiter) : ["."];
  const name = program.toLowerCase().endsWith(SUFFIX) ? program : program + SUFFIX;
  return folders.map((folder) => path.resolve(folder, name)).find(isProgram);
}

/**
 * Return true for an executable file, unless it is this library's command, which would run itself for ever.
 * npm puts that first on the PATH. pnpm writes a script in place of the link, so the folder counts too.
 * @param {string} file
 */
function isProgram(file) {
  if (!fs.existsSync(file) || file.endsWith(path.join(NPM_COMMANDS, "kbroker"))) return false;
  const status = fs.statSync(file);
  const isExecutable = SUFFIX !== "" || (status.mode & 0o111) !== 0;
  return status.isFile() && isExecutable && path.basename(fs.realpathSync(file)) !== COMMAND;
}

/**
 * Say why this machine cannot run an executable file, and what helps. Return undefined if no cause is known.
 * @param {string | undefined} file
 */
function obstacle(file) {
  if (!file || process.platform !== "linux") return undefined;
  const isExecutableByAll = (fs.statSync(file).mode & 0o111) === 0o111;
  if (isExecutableByAll && !isAllowed(file, fs.constants.X_OK)) {
    return (
      `The program ${file} cannot be run, because its file system is mounted with noexec. ` +
      "Copy its whole folder to another file system, and set KBROKER_PROGRAM to the program there."
    );
  }
  const interpreter = path.join(path.dirname(fs.realpathSync(file)), INTERPRETER);
  const loader = isAllowed(interpreter, fs.constants.R_OK) && GLIBC_LOADER.exec(head(interpreter))?.[1];
  if (!loader || fs.existsSync(loader)) return undefined;
  return (
    `The program ${file} needs glibc, but this system has no ${loader}, as on Alpine. ` +
    "Use an image with glibc, such as node:slim. Or install kbroker with pip, as its docs/platforms.md describes, " +
    "and set KBROKER_PROGRAM to its path."
  );
}

/**
 * @param {string} file
 * @param {number} access
 */
function isAllowed(file, access) {
  try {
    fs.accessSync(file, access);
    return true;
  } catch {
    return false;
  }
}

/** @param {string} file */
function head(file) {
  const bytes = Buffer.alloc(HEAD_BYTES);
  const descriptor = fs.openSync(file, "r");
  try {
    return bytes.toString("latin1", 0, fs.readSync(descriptor, bytes));
  } finally {
    fs.closeSync(descriptor);
  }
}

function platformProgram() {
  // `npm install PATH` makes a link, from whose target the project's packages cannot be seen.
  const folders = [__dirname, process.cwd()].flatMap(withParents);
  return folders
    .map((folder) => path.join(folder, "node_modules", PLATFORM_PACKAGE, "kbroker", EXECUTABLE))
    .find((program) => fs.existsSync(program));
}

/**
 * @param {string} folder
 * @returns {string[]}
 */
function withParents(folder) {
  const parent = path.dirname(folder);
  return parent === folder ? [folder] : [folder, ...withParents(parent)];
}

module.exports = { EXECUTABLE, INSTALL_HINT, PLATFORM_PACKAGE, findProgram, locate, obstacle };
