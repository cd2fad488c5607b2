/**
 * The one list of what this release changes on purpose, as far as the comparison with the last release sees it. Any other difference
 * fails that comparison, and so does an entry that it no longer needs. Empty the list after a release.
 */

import type { IntendedChange } from './intended-change.ts';
import type { Observation } from './oracle/observations.ts';
import type { Definition } from './oracle/plan.ts';
import type { Seen } from './oracle/tolerances.ts';

export const INTENDED_CHANGES: readonly IntendedChange[] = [
  {
    change: "`consumer` rejects without `ack: 'manual'`",
    types: [/^(Acknowledgeable|ConsumerOptions)\.ack: /, /\.consumer\(options\)\.ack: /],
    manual: [194, 221].map(
      (line) => `programs/pages: test/programs/more-programs.md:${line}: the program does what the page says`,
    ),
    examples: ['13-znode-watch'],
  },
  {
    change: 'That range excludes 0.3.0',
    manual: [
      'programs/plugin template: it asks for ^0.2.0 as its engine and as its peer, and npm installs it beside this version',
    ],
    edits: ['index.js', 'package.json'].map((name) => ({
      file: `examples/threadkeeper-plugin-template/${name}`,
      from: '^0.2.0',
      to: '^0.3.0',
    })),
  },
  {
    change: 'have lost their type parameter `Ack`',
    types: [/\.consumer<>: /, /^(AsyncDisposable|AsyncGenerator)\./],
  },
  {
    change: '`PluginApp` requires `advanceTime`',
    types: [
      /^(PluginApp|PluginHost\.app)\.(advanceTime|historyOf|backfill|read|query\$?): a (new required member|narrower input)$/,
      'PluginHooks.storing: a new required member',
    ],
  },
  { change: 'Its type is `number', types: ['ClientPort.clientPort: a wider output'] },
  {
    change: '`decodeFormat4` of a parsed schema',
    types: [
      /^(ParsedSchema\.decodeFormat4|PartitionCursor\.priorities): /,
      /\.mayHavePriority\(\): /,
      /^GroupMember\.onRemoved\(/,
      /^OffsetTracker\.placeWith\(/,
      /\.(append|scanUnread|onApplying|notes): internal now$/,
    ],
  },
  { change: 'Whatever takes a `Date` also takes', types: [/^(Date|KeyChange\.timers\.at)\.\S+: a removed name$/] },
  { change: 'A plan has the steps `add-table`', types: [/^Plan\.steps\./] },
  { change: 'its two signatures have changed places', types: ['PluginHost.app.set(znode): a wider output'] },
  {
    change: 'An amended result has the attribute `revision`',
    oracle: [{ where: () => true, fields: ['revision'] }],
  },
  {
    change: 'An old value gets `null` instead of a dead letter',
    oracle: [{ where: () => true, since: firstOldValue, fields: 'all' }],
  },
  {
    change: 'only if a closed session may lack it',
    oracle: [
      {
        where: ({ tables, steps }, { kind }) =>
          ['dead letter', 'count', 'step count'].includes(kind) &&
          tables.length > 0 &&
          steps.some(({ calls }) =>
            calls.some(([name, kind]) => name === 'window' && Object.hasOwn(kind as object, 'session')),
          ),
        fields: 'all',
      },
    ],
  },
];

/**
 * The first move in which a `lookup` has passed on values that the release has refused as late, and that had no row.
 * A drawn `historyMs` is longer than the story, so only the default lets a value be that old.
 */
function firstOldValue({ steps }: Definition, { release, change }: Seen): number {
  const lookups = steps.flatMap(({ calls }) => calls.filter(([method]) => method === 'lookup'));
  const options = lookups.map(([, , one]) => one as { name?: string; historyMs?: number });
  const names = options.flatMap(({ name = 'lookup', historyMs }) => (historyMs === undefined ? name : []));
  const isOfLookup = ({ kind, subject }: Observation): boolean =>
    kind === 'step count' && names.some((name) => subject === `of ${name}` || subject.startsWith(`of ${name}-`));
  const rise = (move: number, subject: string, field: string): number => {
    const isIt = (one: Observation): boolean => one.move === move && one.subject === subject;
    return Number(change.find(isIt)?.fields[field] ?? 0) - Number(release.find(isIt)?.fields[field] ?? 0);
  };
  const hasParted = ({ move, subject }: Observation): boolean =>
    rise(move, subject, 'late') < 0 && rise(move, 'in status', 'withoutRow') > 0;
  return Math.min(...release.filter((one) => isOfLookup(one) && hasParted(one)).map(({ move }) => move));
}
