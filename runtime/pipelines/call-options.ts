/** The options of the calls that several kinds of runtime, and `runtime.pipelines`, each implement. */

import { checkOptionNames } from '../../core/kit/option-names.ts';

const KNOWN = {
  request: ['pipeline', 'timeoutMs', 'signal', 'onDuplicate'],
  events: ['onGap'],
  pause: ['only'],
  catchUp: ['timeoutMs', 'signal'],
  cancel: ['key', 'id'],
  setState: ['ifState', 'raw'],
  timeline: ['pipeline', 'limit', 'before'],
  erase: ['pipelines', 'topics', 'dryRun'],
} as const;

/** @throws TypeError for an unknown option */
export function checkCall(call: keyof typeof KNOWN, options: unknown): void {
  // `names.map(app.pause)` passes an index.
  const isIndex = typeof options === 'number' && (call === 'pause' || call === 'catchUp');
  if (!isIndex) checkOptionNames(call, options, KNOWN[call]);
}
