/** The page shows how much a lost disk would lose. */

import { mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { browserSuite, servePage } from './browser.ts';
import { Looking } from './looking.ts';

const t = browserSuite('page/backup');

t('the page shows the age of the newest safe moment, and warns while the backup fails', async () => {
  const directory = makeTemporaryDirectory('page-backup');
  const share = join(directory.path, 'share');
  mkdirSync(share);
  const { runtime, address } = await servePage({
    ensemble: { inMemory: false, dataDir: join(directory.path, 'data'), backup: { to: join(share, 'shop') } },
  });
  const looking = await Looking.begin();
  try {
    const page = await looking.at(address);
    await page.getByRole('navigation').getByRole('link', { name: 'Replicas' }).click();
    await page.getByText(/the newest safe moment is \d+\.\d s old/).waitFor();
    await page.goBack();
    renameSync(share, `${share}-unmounted`);
    await runtime.client().create('/unsaved', Buffer.from('new'));
    const warning = page
      .getByRole('region', { name: 'Health' })
      .getByText(/a lost disk would lose the last \d+ second/);
    await warning.waitFor();
    renameSync(`${share}-unmounted`, share);
    await warning.waitFor({ state: 'detached' });
  } finally {
    await looking.end();
    await runtime.close();
    directory.remove();
  }
});

t.run();
