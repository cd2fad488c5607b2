/**
 * Throws on a Node.js that is too old. The command, the entry points and the build load it first. So it is
 * JavaScript that every Node.js can parse.
 */

const needed = require('threadkeeper/package.json').engines.node.replace('>=', '');

if (process.versions.node.localeCompare(needed, 'en', { numeric: true }) < 0) {
  throw new Error(`threadkeeper needs Node.js ${needed} or newer, but this is ${process.versions.node}`);
}
