/** Runs the jobs. At SIGTERM, it lets running ones finish. */

import { defineApp } from 'threadkeeper';
import { handlers } from './jobs.ts';

await defineApp({ handlers }).start();
console.log('the worker is running');
