/**
 * Runs programs one after another in this process: `node programs-in-turn.js FILE …`. To start Node.js and load the package takes
 * longer than most examples. Each begins when the one before has ended by itself, which a form feed on stdout tells; one that
 * fails, or sets an exit code, ends the process.
 */
import { pathToFileURL } from 'node:url';

const [node = '', , ...programs] = process.argv;

function runNext(): void {
  const program = programs.shift();
  if (program === undefined) process.exit();
  process.argv = [node, program];
  // An import may need no turn of the event loop, and then no further `beforeExit` would come.
  setImmediate(() => void import(pathToFileURL(program).href));
}

// Emitted when nothing keeps the process alive any longer.
process.on('beforeExit', () => {
  if (Number(process.exitCode ?? 0) !== 0) process.exit();
  process.stdout.write('\f');
  runNext();
});
runNext();
