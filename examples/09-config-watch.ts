/**
 * A setting that lives in a znode: one part of a program watches it, another changes it.
 *
 * Run it: node dist/examples/09-config-watch.js
 */

import { lastValueFrom, takeWhile, tap } from 'rxjs';
import { start } from 'threadkeeper';

const runtime = await start({ config: { ensemble: { clientPort: 0, inMemory: true }, znodes: { '/config': 'blue' } } });

// The current value, then later ones. A slow watcher may miss a value, but never the last one.
const watching = lastValueFrom(
  runtime.watch('/config').pipe(
    tap(({ data }) => console.log(`/config is ${data?.toString()}`)),
    takeWhile(({ data }) => data?.toString() !== 'red'),
  ),
  { defaultValue: null },
);

// A second client, standing in for another process.
const client = runtime.client();
await client.setData('/config', 'green');
await client.setData('/config', 'red');

await watching;
await runtime.close();
