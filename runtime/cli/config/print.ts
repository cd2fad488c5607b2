/** `threadkeeper config print [FILE] [--origins]`: prints the effective configuration, and where each value comes from. */

import { ConfigError } from '../../../core/kit/errors.ts';
import { LIVE_SECTIONS } from '../../app/config/configuration.ts';
import { loadConfig } from '../../app/config/load.ts';
import { shownConfig } from '../../app/config/shown.ts';
import { commandOptions } from '../../app/start/define-app/app-config.ts';
import { ExitCode } from '../base/exit-code.ts';

/**
 * @param files  empty: search for the configuration, as `start` does
 * @returns the exit code: 0, or 2 for a configuration error
 */
export async function printConfig(
  files: readonly string[],
  { origins: withOrigins }: { readonly origins: boolean },
): Promise<number> {
  try {
    const { config: loaded, placeholders, origins, warnings, file } = await loadConfig(await commandOptions(files));
    for (const warning of warnings) console.error(`warning: ${warning}`);
    const config = shownConfig(loaded, placeholders);
    if (!withOrigins) {
      console.log(JSON.stringify(config, null, 2));
      return ExitCode.ok;
    }
    console.log(`file: ${file ?? 'none'}`);
    for (const [key, value] of Object.entries(config.ensemble)) {
      console.log(`ensemble.${key} = ${JSON.stringify(value)}  (${origins[`ensemble.${key}`] ?? 'default'})`);
    }
    for (const section of LIVE_SECTIONS) {
      console.log(`${section} = ${JSON.stringify(config[section] ?? null)}  (${origins[section] ?? 'default'})`);
    }
    return ExitCode.ok;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    console.error(error.message);
    return ExitCode.usage;
  }
}
