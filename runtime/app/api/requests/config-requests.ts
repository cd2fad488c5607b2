/** The requests of `threadkeeper config`: plan, apply, history, rollback and lint; and `events forget`. */

import { existsSync, realpathSync } from 'node:fs';
import { asWritten, changedSettings, type SettingChange } from '../../../../core/events/plan/written-settings.ts';
import { ConfigError, PluginError } from '../../../../core/kit/errors.ts';
import { flag, json, list, number, optional, text } from '../../../../core/kit/fields.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { COUNT_MAX, count, given } from '../../calls/operations/param-fields.ts';
import type { ConfigEntry } from '../../config/live/config-entry.ts';
import { WANTED_PIPELINE } from '../../services/catalog/comparison.ts';

const entryNumber = number({ min: 1, max: COUNT_MAX, whole: true });

/** A number of the history, the absolute path of a file, or content. Default: the file that the process was started with. */
const SOURCE = { to: optional(entryNumber), file: optional(text()), content: json() };

/** `expected` and `fingerprint` come from the plan. With them, it applies that plan or nothing. */
const APPLYING = {
  expected: optional(count()),
  fingerprint: optional(text()),
  author: optional(text()),
  comment: optional(text()),
};

export const CONFIG_REQUESTS = {
  'config.plan': answered('privileged', SOURCE, (source, { host }) =>
    coded(() => host.liveConfig.review(given(source))),
  ),
  'config.apply': answered('privileged', { ...SOURCE, ...APPLYING }, (params, { host, caller }) => {
    const { to, file, content, author, fingerprint, ...rest } = params;
    const applying = given({ ...rest, author: author ?? caller });
    return coded(() => host.liveConfig.applyReviewed(given({ to, file, content }), applying, fingerprint));
  }),
  'config.compare': answered(
    'change',
    { pipelines: list(WANTED_PIPELINE), dataDir: optional(text()) },
    (params, { host }) => withData(host, params.dataDir).catalog.compare(params.pipelines),
  ),
  'pipelines.forget': answered(
    'privileged',
    { pipeline: text(), dryRun: flag(false), dataDir: optional(text()) },
    (params, { host }) => withData(host, params.dataDir).forget(params.pipeline, { dryRun: params.dryRun }),
  ),
  'config.history': answered('read', {}, (_, { host }) => host.liveConfig.history()),
  'config.entry': answered('read', { number: entryNumber }, (params, { host }) => shownEntry(host, params.number)),
  'config.show': answered('read', {}, (_, { host }) => host.liveConfig.inForce),
} satisfies AdminRequestGroup<Runtime>;

export interface ShownEntry extends ConfigEntry {
  /** Since the entry before it. Null if the history does not have that one. */
  readonly changes: readonly SettingChange[] | null;
}

async function shownEntry({ liveConfig }: Runtime, number: number): Promise<ShownEntry> {
  const entry = await liveConfig.entry(number);
  const hasEarlier = (await liveConfig.history()).some((one) => one.number === number - 1);
  const changes = hasEarlier ? changedSettings((await liveConfig.entry(number - 1)).config, entry.config) : null;
  return { ...entry, config: asWritten(entry.config), changes };
}

/** A command that has found this process by its port alone must not mistake another application for its own. */
export function withData(host: Runtime, dataDir: string | null): Runtime {
  const { connect, dataDir: own } = host.pipelines.config.ensemble;
  const real = (path: string): string => (existsSync(path) ? realpathSync(path) : path);
  if (dataDir === null || connect !== null || real(own) === real(dataDir)) return host;
  const message = `the process on this port has the data directory ${own}, not ${dataDir}: name it with --client-port if you mean it`;
  throw Object.assign(new Error(message), { code: 'OTHER_DATA' });
}

/** Gives these errors a code, from which `threadkeeper config` makes its exit code. */
async function coded<Result>(act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof ConfigError) throw Object.assign(new Error(error.message), { code: 'CONFIG' });
    if (error instanceof PluginError) throw Object.assign(new Error(error.message), { code: 'PLUGIN' });
    throw error;
  }
}
