/** The generated files of the manual: the appendix, the JSON Schema of an rc file, and llms.txt. */

import { posix } from 'node:path';
import { commandsPage } from './commands-page.ts';
import { llmsText } from './llms-text.ts';
import { readFieldMeanings } from './meanings.ts';
import { builtInPlugins, pluginsPage } from './plugins-page.ts';
import { settingsPage } from './settings-page.ts';
import { settingsSchema } from './settings-schema.ts';
import { findingsPage, noticesPage } from './status-pages.ts';

const MARK = '<!-- Generated from the code by `npm run manual`. Do not edit. -->';

/** @returns the text of each, by its path in the repository */
export async function generatedFiles(): Promise<ReadonlyMap<string, string>> {
  const plugins = await builtInPlugins();
  const meanings = await readFieldMeanings(plugins);
  return new Map([
    ['docs/appendix/settings.md', inAppendix(settingsPage(meanings))],
    ['docs/appendix/built-in-plugins.md', inAppendix(pluginsPage(plugins))],
    ['docs/appendix/commands.md', inAppendix(commandsPage())],
    ['docs/appendix/findings.md', inAppendix(findingsPage())],
    ['docs/appendix/notices.md', inAppendix(noticesPage())],
    // Users' rc files name this path.
    ['docs/settings.schema.json', settingsSchema(meanings, plugins)],
    ['llms.txt', llmsText()],
  ]);
}

/** Comments and generators give the path of a page from docs/. */
function inAppendix(page: string): string {
  const linked = page.replace(/(?<=\]\()[\w./-]+\.md/g, (path) => posix.relative('/docs/appendix', `/docs/${path}`));
  return `${linked}\n${MARK}\n`;
}
