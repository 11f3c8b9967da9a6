// Finds the program that the commands in bin/ are to run.
"use strict";

const { INSTALL_HINT, findProgram, locate, obstacle } = require("./program.js");

const NOT_FOUND_STATUS = 127; // as in a shell

function programOrExit() {
  const program = findProgram(undefined);
  const found = locate(program);
  const cause = obstacle(found);
  if (found && !cause) return found;
  console.error(cause ?? `The program ${program} was not found or cannot be run. ${INSTALL_HINT}`);
  process.exit(NOT_FOUND_STATUS);
}

module.exports = { programOrExit };
