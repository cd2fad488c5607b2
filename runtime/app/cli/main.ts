#!/usr/bin/env node
/** The `threadkeeper` command. package.json resolves `#cli` to cli/dispatch.ts, packed or plain. */

import '#cli';
