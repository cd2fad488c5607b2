/**
 * Where a program that passes `config` keeps its data, if `config` does not say.
 *
 * `config` replaces the rc file and our variables, so that a test never reaches production's servers. But a deployment names its volume
 * in one of those, and data in the default folder would be gone with the next deploy. So `THREADKEEPER_DATA_DIR` applies, and a start
 * that would lose data is refused.
 */

import { resolve } from 'node:path';
import { ConfigError, type ConfigProblem } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { holdsData } from '../../ensemble/replicas.ts';
import { ENSEMBLE_DEFAULTS } from '../../ensemble/settings.ts';
import { variableOf, withoutSettings } from '../config/environment.ts';
import { directoryOf, findConfigFile } from '../config/find.ts';
import { inspectConfig, type LoadedConfig, type LoadOptions } from '../config/load.ts';

export const DATA_DIR_VARIABLE = variableOf('dataDir');
const BACKUP_VARIABLE = variableOf('backup');

/** Whether the program has left the place of its data open. */
function namesNoPlace({ inline, flags }: Pick<LoadOptions, 'inline' | 'flags'>): boolean {
  const { dataDir, inMemory, servers = [] } = { ...propertiesOf(propertiesOf(inline).ensemble), ...definedIn(flags) };
  const folders = [dataDir, ...[servers].flat().map((server) => propertiesOf(server).dataDir)];
  return inline !== undefined && inMemory !== true && folders.every((folder) => folder === undefined);
}

function definedIn(flags: LoadOptions['flags'] = {}): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(flags).filter(([, value]) => value !== undefined));
}

/** The environment for a program that passes `config`, and no `env`. */
export function inlineEnvironment(options: Pick<LoadOptions, 'inline' | 'flags'>): LoadOptions['env'] {
  const volume = process.env[DATA_DIR_VARIABLE];
  return { ...withoutSettings(process.env), ...(volume && namesNoPlace(options) && { [DATA_DIR_VARIABLE]: volume }) };
}

/**
 * @param hasOwnEnv  the program has passed `env`, and so has chosen to follow its variables
 * @throws ConfigError if the start would leave data behind, or miss a folder or a backup that is set elsewhere
 */
export async function checkInlineData(options: LoadOptions, loaded: LoadedConfig, hasOwnEnv: boolean): Promise<void> {
  const { dataDir, backup, inMemory, connect } = loaded.config.ensemble;
  if (!namesNoPlace(options) || inMemory || connect !== null) return;
  const former = resolve(options.cwd, ENSEMBLE_DEFAULTS.dataDir);
  if (!hasOwnEnv && holdsData(former) && !holdsData(dataDir)) {
    const expected = `the folder that has your data: stop the program, and move what is in ${former} there. To keep that folder, set ensemble.dataDir in config`;
    const found = `${dataDir}, which has none`;
    throw new ConfigError([{ origin: DATA_DIR_VARIABLE, key: 'ensemble.dataDir', expected, found }]);
  }
  const lacksBackup = backup === null && !('backup' in propertiesOf(propertiesOf(options.inline).ensemble));
  const hasBackupVariable = !hasOwnEnv && !['', 'null'].includes(process.env[BACKUP_VARIABLE] ?? '');
  const ignored = [
    ...(lacksBackup && hasBackupVariable ? [{ origin: BACKUP_VARIABLE, key: 'ensemble.backup' }] : []),
    ...(await ignoredInRcFile(options, { dataDir, lacksBackup })),
  ];
  const expected = `the same in config, because a program with config ignores it here: copy it, or leave config out. To continue without it, set ensemble.dataDir in config to ${dataDir}`;
  if (ignored.length > 0) throw new ConfigError(ignored.map((place) => ({ ...place, expected, found: null })));
}

async function ignoredInRcFile(
  { cwd, env, log }: LoadOptions,
  used: { readonly dataDir: string; readonly lacksBackup: boolean },
): Promise<readonly Pick<ConfigProblem, 'origin' | 'key'>[]> {
  // The program does not use that file, so it may be broken.
  const file = await findConfigFile(cwd, { log }).catch(() => null);
  if (file === null) return [];
  const { dataDir, backup } = propertiesOf(propertiesOf(file.content).ensemble);
  const inline = { ensemble: { dataDir } };
  const { loaded } = await inspectConfig({ inline, directory: directoryOf(file.path), cwd, env });
  const hasOtherFolder = dataDir !== undefined && loaded.config.ensemble.dataDir !== used.dataDir;
  const keys = [...(hasOtherFolder ? ['dataDir'] : []), ...(backup != null && used.lacksBackup ? ['backup'] : [])];
  return keys.map((key) => ({ origin: file.path, key: `ensemble.${key}` }));
}
