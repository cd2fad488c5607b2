/** A worker of one pool. `handlers` says what this process runs. At SIGTERM, it hands its partitions over, and lets its jobs finish. */

import { defineApp } from 'threadkeeper';
import { config, name } from './config.mjs';
import { encode } from './encode.mjs';
import { release } from './release.mjs';

const POOLS = { light: [release], heavy: [encode] };

const handlers = POOLS[process.argv[2]];
if (handlers === undefined) throw new Error('name the pool: light or heavy');
await defineApp({ handlers, config }).start();
console.log(`${name} is running`);
