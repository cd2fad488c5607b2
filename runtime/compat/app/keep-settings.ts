/** Up to release 0.1.2, `keep` was a handler, and a definition's `handling` had that handler's settings. They all stay valid. */

import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { HANDLER_SETTINGS } from '../../pipelines/base/config/pipeline-config.ts';

type Entry = Readonly<Record<string, unknown>>;

/** The others have never applied to the steps. */
const OF_STEPS = ['retry', 'onPoison', 'onExpired', 'deadLetter', 'stateMiB', 'stopTimeoutMs'];

/** Leaves out what only the handler has used. An unknown name stays, so that it is reported. */
export function handlingWithKeep(handling: unknown): Entry {
  const isOfSteps = ([name, value]: readonly [string, unknown]): boolean =>
    name === 'onPoison'
      ? value !== 'park' && value !== 'stop'
      : OF_STEPS.includes(name) || !Object.hasOwn(HANDLER_SETTINGS, name);
  return Object.fromEntries(Object.entries(propertiesOf(handling)).filter(isOfSteps));
}

/** For a definition's entry in a stored configuration. */
export function withoutKeepHandler({ handler, ...entry }: Entry): Entry {
  if (!isRecord(handler)) return entry;
  const { use: _, order: __, threads: ___, ...handling } = handler;
  return Object.keys(handling).length === 0 ? entry : { handling, ...entry };
}
