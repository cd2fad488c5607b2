/**
 * Loads an entry point for a `require` that cannot load ES modules, such as Jest's in its default mode.
 *
 * The package needs `import()`, `import.meta` and real worker threads, so it runs outside the sandbox, loaded by Node.js itself.
 */

require('#node-version');

const vm: typeof import('node:vm') = require('node:vm');

/** @param entry  its name, which Node.js resolves by the condition `module-sync` */
module.exports = function nativeRequire(entry: string): unknown {
  // A sandbox replaces `process` and `node:module` with its own.
  const real: NodeJS.Process = vm.runInThisContext('process');
  return real.getBuiltinModule('node:module').createRequire(__filename)(entry);
};
