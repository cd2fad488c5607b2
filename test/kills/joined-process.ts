/** Joins a data directory with the configuration in its working directory, prints its roles, and stops at SIGTERM. */

import { joinRuntime } from '../support/join-runtime.ts';

const runtime = await joinRuntime();
process.on('SIGTERM', () => void runtime.stop());
runtime.role$.subscribe((role) => console.log(role));
