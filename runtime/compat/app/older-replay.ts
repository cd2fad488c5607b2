/** What a caller learns if the process that runs a pipeline lacks `advanceTime`, `backfill`, or an option of `reprocess`. It has changed nothing. */

import { messageOf } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { lacksRoute } from './lacked-routes.ts';
import { tooOld } from './older-peers.ts';

const WHO = 'the process that runs the pipeline';

/** For `catch`. */
export function explainLackedAdvance(error: unknown): never {
  throw explained(error, 'advanceTime');
}

/** For `catch`. */
export function explainLackedBackfill(error: unknown): never {
  throw explained(error, 'backfill');
}

function explained(error: unknown, call: string): unknown {
  return lacksRoute(error) || lacksRoute(propertiesOf(error).cause) ? tooOld(WHO, call) : error;
}

/** For `catch`. That refusal has no code of its own. */
export function explainLackedOption(error: unknown): never {
  const option = ['countLate', 'downstream'].find((name) => messageOf(error).includes(`found the unknown key ${name}`));
  throw option === undefined ? error : tooOld(WHO, `reprocess with ${option}`);
}
