/** `threadkeeper config print [FILE] [--origins]`: prints the effective configuration, and where each value comes from. */

import { type DeclaredSecrets, stepsIn } from '../../../core/events/plan/declared-secrets.ts';
import { ConfigError } from '../../../core/kit/errors.ts';
import { LIVE_SECTIONS } from '../../app/config/configuration.ts';
import { type LoadedConfig, loadConfigForTool } from '../../app/config/load.ts';
import { shownConfig } from '../../app/config/shown.ts';
import { listedSecrets } from '../../app/data/directory/handler-list.ts';
import { commandOptions } from '../../app/start/define-app/app-config.ts';
import { seamsWith } from '../../events/shared/seams.ts';
import { checkPipelines } from '../../pipelines/base/config/check-pipelines.ts';
import { mainThreadLoader } from '../../pipelines/base/plugins/plugin-loader.ts';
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
    const options = await commandOptions(files);
    const loaded = await loadConfigForTool(options);
    const { placeholders, origins, warnings, file } = loaded;
    for (const warning of warnings) console.error(`warning: ${warning}`);
    const config = shownConfig(loaded.config, placeholders, await findSecrets(loaded, options.standIns));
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

/** Asks the plugins which of their options are secrets. Where one cannot be asked, all its options count as secrets. */
async function findSecrets({ config, directory }: LoadedConfig, standIns: readonly string[]): Promise<DeclaredSecrets> {
  const uses = new Set(stepsIn(config).map(({ use }) => use));
  if (uses.size === 0) return new Map();
  const seams = seamsWith(() => {});
  const loader = mainThreadLoader(directory, seams);
  // What a plugin prints while it loads must not get into the JSON.
  const { write } = process.stdout;
  process.stdout.write = process.stderr.write.bind(process.stderr);
  await checkPipelines({ config, loader, origin: '', directory, seams, failed: () => {} }).catch(() => {}); // for `config lint`
  process.stdout.write = write;
  const loaded = [...loader.secrets].filter(([use]) => !standIns.includes(use));
  const known = new Map([...listedSecrets(config.ensemble), ...loaded]);
  for (const use of uses) {
    if (known.has(use)) continue;
    console.error(`warning: the options of ${use} are hidden, because it cannot be loaded to tell which are secrets`);
    known.set(use, [[]]);
  }
  return known;
}
