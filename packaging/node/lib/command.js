// Prints the path of the program that bin/kbroker-command is to run.
"use strict";

const { INSTALL_HINT, findProgram, locate } = require("./program.js");

const NOT_FOUND_STATUS = 127; // as in a shell

const program = findProgram(undefined);
const found = locate(program);
if (found) {
  process.stdout.write(found);
} else {
  console.error(`The program ${program} was not found or cannot be run. ${INSTALL_HINT}`);
  process.exitCode = NOT_FOUND_STATUS;
}
