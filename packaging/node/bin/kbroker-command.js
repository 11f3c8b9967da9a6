#!/usr/bin/env node
// The command `kbroker` of a package that is built on Windows, which has no shell for the script beside it.
"use strict";

const { spawnSync } = require("node:child_process");
const { programOrExit } = require("../lib/command.js");

// Ctrl-C reaches the program through the console that both share, and this waits for its exit status.
for (const signal of ["SIGINT", "SIGBREAK"]) process.on(signal, () => {});
const { error, status } = spawnSync(programOrExit(), process.argv.slice(2), { stdio: "inherit" });
if (error) console.error(error.message);
process.exitCode = status ?? 1;
