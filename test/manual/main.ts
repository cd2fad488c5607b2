/** `npm run manual`: writes the pages of docs/ that are made from definitions. */

import { readFileSync, writeFileSync } from 'node:fs';
import { readFieldMeanings } from './meanings.ts';
import { builtInPlugins, pluginsPage } from './plugins-page.ts';
import { withRunbook } from './runbook.ts';
import { settingsPage } from './settings-page.ts';
import { settingsSchema } from './settings-schema.ts';

const DOCS = new URL('../../../docs/', import.meta.url);

const plugins = await builtInPlugins();
const meanings = await readFieldMeanings(plugins);
writeFileSync(new URL('built-in-plugins.md', DOCS), pluginsPage(plugins));
writeFileSync(new URL('settings.md', DOCS), settingsPage(meanings));
writeFileSync(new URL('settings.schema.json', DOCS), settingsSchema(meanings, plugins));
const runbook = new URL('reference/runbook.md', DOCS);
writeFileSync(runbook, withRunbook(readFileSync(runbook, 'utf8')));
