/**
 * The one list of what this release changes on purpose, as far as the comparison with the last release sees it. Any other difference
 * fails that comparison, and so does an entry that it no longer needs. Empty the list after a release.
 */

import type { Lines } from './behaviour/trace.ts';
import type { IntendedChange } from './intended-change.ts';

export const INTENDED_CHANGES: readonly IntendedChange[] = [
  {
    change: 'with the types `JoinedRuntime`',
    types: [/^(joinRuntime|JoinedRuntime|JoinOptions|Role) in threadkeeper: a removed name$/],
  },
  {
    change: 'one type each: `PluginHost`',
    types: [
      /^(FullHost|FullHooks|AttemptHooks|NamedTap) in threadkeeper\/plugin: a removed name$/,
      /^(Plugin|ConfiguredPlugin|PluginDefinition)\.apply(\(host\)|<>): /,
      /^(PluginHost\.app|PluginHooks\.(attempt\w+|problem|runEnded)): a new required member$/,
      'Tap.tap(fn): a wider output',
    ],
  },
  {
    change: 'deprecated functions are gone',
    types: [/^(observeTime|watermark) in threadkeeper\/plugin: a removed name$/],
  },
  { change: 'such as `addEntryPoint`', types: [/^StateTopic\.(loadOperators|problem): a removed name$/] },
  { change: 'in favour of `checkOptionNames`', types: ['warnOfUnknownOptions in threadkeeper/plugin: a removed name'] },
  { change: '`as` also takes an observable', types: ['PluginApp.members(options).as: a wider output'] },
  { change: 'the member `partOf`', types: ['PipelineStatus.partOf: a removed name'] },
  {
    change: 'for anything but an app, a runtime or a test topology',
    types: [/^RunsRuntime\./, /^retryRun\(runtime\)\./],
  },
  {
    change: '`StepCall`, `StepContext` and `JobContext` now have `get` and `log`',
    types: [
      /^((Workflow|Run|Full|Live)Context|Runs|WorkflowDefinition|(Workflow|Job)Settings) in threadkeeper\/workflow: a removed name$/,
      /^(StepCall|StepContext|JobContext|\w+Options\.(undo|onFailure)\(call\))\.(get|log): a new required member$/,
      /^ContextLog\.(debug|error): a new required member$/,
      'PluginLog.warn(stack): a wider output',
      'LiveContext.child(rest): a narrower input',
    ],
  },
  {
    change: 'The call rejects with an `EventFormatError`',
    behaviour: {
      programs: ['bursts'],
      correct: (lines) => lines.map((line) => line.replace('{"name":"TypeError"}', '{"name":"EventFormatError"}')),
    },
  },
  {
    change: 'A failed job stays until you',
    behaviour: { programs: ['stored-deeds'], correct: (lines) => lines.map(withoutExpiryOfFailedJob) },
  },
  {
    change: 'A failed run is final',
    behaviour: { programs: ['stored-workflows'], correct: (lines) => lines.map(withoutOldRules) },
  },
  {
    change: 'It used to end without that undo',
    behaviour: { programs: ['stored-workflows'], correct: withStartTimeInCancels },
  },
  {
    change: "An event becomes a dead letter if it comes after its run's end",
    behaviour: {
      programs: ['workflows', 'handovers'],
      correct: (lines, subject) => (subject.endsWith(', handled') ? lines.filter((type) => type !== 'unknown') : lines),
      added: /^dead letter \{"attempts":1,.*"pipeline":"(flow|job)",.*"type":"(a|b|unknown)"\}$/,
    },
  },
];

/** A parent's cancel says when it has started the child, which is the first of that key's records. */
function withStartTimeInCancels(records: Lines): Lines {
  const sinceMs = Date.parse(/"time":"([^"]+)"/.exec(records[0] ?? '')?.[1] ?? '');
  const inCancel = /(?<="withdraws":"\w+","workflowcall":"\w+",)(?=.*"data":\{"undo":true\})/;
  return records.map((record) => record.replace(inCancel, `"workflowsincems":"${sinceMs}",`));
}

/** The record of a failed job loses its only timer, and with it the time at its start. */
function withoutExpiryOfFailedJob(record: string): string {
  if (!record.includes('\\"phase\\":\\"failed\\"')) return record;
  return record.replace(/(?<="data":"\[)\d+/, 'null').replace(/\[\[\\"[^"]+",\[\d+,.*?\]\]\]/, '[]');
}

/** A failure no longer says which rules it follows, and a cancel of a selection leaves failed runs out. */
function withoutOldRules(record: string): string {
  return record
    .replaceAll(',\\"rejectsCallers\\":false', '')
    .replace('{\\"status\\":\\"running\\"},{\\"status\\":\\"failed\\"}]', '{\\"status\\":\\"running\\"}]');
}
