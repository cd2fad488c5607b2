#!/usr/bin/env node
/** The `threadkeeper` command. package.json resolves `#cli` to cli/dispatch.ts: packed, plain or as its source. */

import { createRequire } from 'node:module';

try {
  createRequire(import.meta.url)('#node-version');
} catch (error) {
  console.error((error as Error).message);
  process.exit(1);
}
// Not a static import, which an old Node.js would fail to link before it runs anything.
await import('#cli');
