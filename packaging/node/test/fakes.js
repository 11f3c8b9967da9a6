"use strict";

const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { version } = require("../package.json");

const GREET = `echo '{"protocol": 1, "version": "${version}"}'`;
const STARTED = '"result": {"broker": 7, "bootstrap": "fake:1", "nodes": [{"id": 2}]}';

function temporaryFolder(t) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "node-test-"));
  t.after(() => fs.rmSync(folder, { recursive: true }));
  return folder;
}

/** Write a program that runs these shell commands, and return its path. */
function script(folder, ...commands) {
  fs.mkdirSync(folder, { recursive: true });
  const program = path.join(folder, "kbroker");
  fs.writeFileSync(program, ["#!/bin/sh", ...commands, ""].join("\n"), { mode: 0o755 });
  return program;
}

/** Return the commands that respond to one request after another, and log those beside the program. */
function responses(...bodies) {
  return bodies.map(
    (body, index) => `read -r line || exit; echo "$line" >> "$0.log"; echo '{"id": ${index + 1}, ${body}}'`,
  );
}

module.exports = { GREET, STARTED, responses, script, temporaryFolder };
