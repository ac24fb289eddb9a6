'use strict';
// The protocol of the story's adapters, as ../README.md describes it.

const readline = require('node:readline');

const write = (line) => console.log(JSON.stringify(line));

exports.emit = (event, name, text) => write({ event, name, text: String(text) });

/** Passes each request to the function that its `op` names, until standard input ends. */
exports.serve = (operations) => {
  const input = readline.createInterface({ input: process.stdin });
  input.on('close', () => process.exit());
  input.on('line', async (line) => {
    const request = JSON.parse(line);
    try {
      await operations[request.op](request);
      write({ id: request.id });
    } catch (error) {
      write({ id: request.id, error: String(error) });
    }
  });
};
