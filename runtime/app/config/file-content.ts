/**
 * Turns the text of one configuration file into its content: JSON with comments, YAML, or the default export of a module.
 *
 * cosmiconfig's own loaders would refuse comments in JSON and `<<` in YAML, and could not import an edited module again.
 */

import { readFileSync, statSync } from 'node:fs';
import { ConfigError, messageOf } from '../../../core/kit/errors.ts';
import { parseJsonConfig } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { kindOfFile } from './kind-of-file.ts';
import type { ConfigReadOptions } from './rc-module.ts';

/** @throws ConfigError */
export async function contentOf(path: string, text: string, reading: ConfigReadOptions): Promise<unknown> {
  const kind = kindOfFile(path);
  try {
    if (kind === 'json') return parseJsonConfig(strictText(path, text));
    if (kind === 'yaml') return await yamlIn(strictText(path, text));
    const { importRcModule } = await import('./rc-module.ts');
    const content = await importRcModule(path, reading);
    if (content !== undefined) return content ?? {};
    // All defaults would apply, among them another data directory.
    throw fileError(path, { expected: 'a default export, as in export default defineConfig({ … })', found: 'none' });
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    const expected = `a file that can be ${kind === 'module' ? 'imported' : 'read'}`;
    throw fileError(path, { expected, found: `an error: ${messageOf(error)}` });
  }
}

/** cosmiconfig replaces invalid bytes with U+FFFD, which would change a name or a password. Only the bytes tell whether it has. */
function strictText(path: string, text: string): string {
  if (!text.includes('\ufffd')) return decodeText(Buffer.from(text));
  if (statSync(path).isFile()) return decodeText(readFileSync(path));
  throw new TypeError('expected text in UTF-8, found another encoding');
}

/** JSON is YAML too, except for comments: it is tried first, and its error is reported if the text begins with a brace. */
async function yamlIn(text: string): Promise<unknown> {
  try {
    return parseJsonConfig(text);
  } catch (fault) {
    const { parseYaml } = await import('./yaml.ts');
    try {
      return parseYaml(text) ?? {};
    } catch (error) {
      throw text.trimStart().startsWith('{') ? fault : error;
    }
  }
}

export function fileError(
  path: string,
  { expected, found }: { readonly expected: string; readonly found: string },
): ConfigError {
  return new ConfigError([{ origin: path, key: '(whole file)', expected, found }]);
}
