/** One side of `handlers --baseline`, as a process: `handlers-side.js CHECKOUT ROW DIR`. Each message from its parent is a turn. */

import { measure, openOurs, ROWS, type Turn } from './handlers-bench.ts';

const [checkout = '', name, directory = ''] = process.argv.slice(2);
const row = ROWS.find((one) => one.name === name);
if (row === undefined) throw new Error(`no row is named ${name}`);
const side = await openOurs(row, directory, checkout);
process.on('message', async (turn: Turn) => process.send?.((await measure(side, row, turn)).perSecond));
process.once('SIGTERM', () => void side.close().then(() => process.exit(0)));
process.once('disconnect', () => process.exit(1));
process.send?.(0);
