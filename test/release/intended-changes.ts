/**
 * The one list of what this release changes on purpose, as far as the comparison with the last release sees it. Any other difference
 * fails that comparison, and so does an entry that it no longer needs. Empty the list after a release.
 */

import type { Lines } from './behaviour/trace.ts';
import type { IntendedChange } from './intended-change.ts';
import type { Definition } from './oracle/plan.ts';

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
  {
    change: 'That range excludes 0.2.0',
    manual: [
      'programs/plugin template: its own test passes',
      'programs/plugin template: threadkeeper start loads it by the name of its package, and its handler writes what it was sent',
    ],
  },
  {
    change: 'A crash or a retry could write an event twice',
    manual: ['programs/pages: docs/importing.md: its configurations are accepted'],
  },
  { change: 'such as `addEntryPoint`', types: [/^StateTopic\.(loadOperators|problem): a removed name$/] },
  { change: 'in favour of `checkOptionNames`', types: ['warnOfUnknownOptions in threadkeeper/plugin: a removed name'] },
  { change: '`as` also takes an observable', types: ['PluginApp.members(options).as: a wider output'] },
  {
    change: 'later pipelines also wait for what such a step is going to emit',
    promptness: { programs: ['beside-open-join-without-idle'], readers: ['tumbling', 'defined-window'] },
  },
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
    change: 'Such a value becomes a dead letter',
    behaviour: { programs: ['operators'], added: /^dead letter \{"attempts":1,.*"pipeline":"p",/ },
  },
  {
    change: 'A failed job stays until you',
    behaviour: { programs: ['stored-deeds'], correct: (lines) => lines.map(withoutExpiryOfFailedJob) },
  },
  {
    change: 'ignores one that no table needs',
    // A fixed window has `lateMs` in the draws, but a sliding one has no such option.
    oracle: [
      { where: (definition, { kind }) => keepsSliding(definition) && kind === 'discard', fields: 'all' },
      { where: (definition, { kind }) => keepsSliding(definition) && kind.endsWith('count'), fields: ['late'] },
    ],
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
  {
    change: 'It resolves once its decision is stored',
    // A job that has ended meanwhile no longer gets the command.
    behaviour: {
      programs: ['handovers'],
      correct: (lines, subject) =>
        subject.startsWith('cancel of a selection while returning, fresh/target, handl')
          ? lines.filter((type) => type !== 'threadkeeper.run.cancel')
          : lines,
    },
  },
  {
    change: 'It resolves once its decision is stored',
    behaviour: {
      programs: ['stored-jobs'],
      correct: (lines, subject) =>
        subject.includes('/decision/') ? lines.map((line) => line.replace(/\]\}"\}$/, '],\\"order\\":1}"}')) : lines,
    },
  },
  {
    change: 'The first worker writes data format 19',
    // By these times, a `cancel` of a selection spares a job that has failed or was retried after the call.
    behaviour: {
      programs: ['stored-jobs', 'stored-deeds', 'stored-workflows'],
      addedFields: /,\\"(failedMs|postponedAtMs|reopenedAtMs)\\":\d+/g,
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

function keepsSliding({ steps, tables }: Definition): boolean {
  return tables.length > 0 && JSON.stringify(steps).includes('"sliding":');
}
