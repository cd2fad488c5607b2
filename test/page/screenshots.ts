/** `npm run screenshots`: takes the pictures for the docs, with the configuration of `npm start`. */

import { mkdirSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { start } from '../../runtime/app/index.ts';
import { serveShop } from './key-shop.ts';
import { Looking } from './looking.ts';

const FOLDER = 'docs/images';
/** Long enough for the charts to have a shape. */
const SECONDS = Number(process.argv[2] ?? 150);
const PICTURES = {
  pipelines: 'pipelines',
  pipeline: 'pipelines?name=regions',
  events: 'topics?topic=earthquakes',
};

let address = '';
const runtime = await start({
  flags: { clientPort: 0, kafkaPort: 0, inMemory: true, ui: { port: 0 } },
  log: () => undefined,
  onReady: ({ page }) => {
    address = page ?? '';
  },
});
await pause(1000 * SECONDS);
const looking = await Looking.begin();
try {
  mkdirSync(FOLDER, { recursive: true });
  for (const [name, view] of Object.entries(PICTURES)) {
    const page = await looking.at(`${address}#/${view}`, { viewport: { width: 1360, height: 900 } });
    await page.getByRole('table').first().waitFor();
    await page.waitForLoadState('networkidle');
    await page.screenshot({ path: `${FOLDER}/${name}.png` });
    console.log(`wrote ${FOLDER}/${name}.png`);
    await page.context().close();
  }
  const shop = await serveShop();
  const page = await looking.at(`${shop.address}#/key?key=ada`, { viewport: { width: 1360, height: 900 } });
  await page.getByText('Redrive').waitFor();
  await page.screenshot({ path: `${FOLDER}/key.png` });
  await shop.runtime.close();
} finally {
  await looking.end();
  await runtime.close();
}
