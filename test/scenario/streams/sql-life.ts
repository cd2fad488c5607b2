/** One life of the app in against-sql.test.ts. It handles the backlog that it finds, and is killed after so many values. */

import { start } from '../../../runtime/app/index.ts';
import { sqlConfig, sqlDefinitions } from './sql-cases.ts';

const [cwd = '', values] = process.argv.slice(2);
let left = Number(values);

const definitions = sqlDefinitions(false, () => {
  left -= 1;
  if (left === 0) process.kill(process.pid, 'SIGKILL');
});
const runtime = await start({ cwd, config: sqlConfig(definitions), log() {} });
await Promise.all(definitions.map(({ name }) => runtime.resume(name)));
await Promise.all(definitions.map(({ name }) => runtime.catchUp(name)));
await runtime.close();
