/**
 * The `znode-watch` generator: emits an event for each change in the tree, in commit order and without gaps.
 *
 *     { "use": "znode-watch", "options": { "path": "/config", "data": "json" } }
 *
 * | event | data |
 * |---|---|
 * | `znode.created`, `znode.changed` | `path`, `zxid`, `version`, `value` |
 * | `znode.deleted` | `path`, `zxid` |
 * | `znode.children` | `path`, `zxid`, `added`, `removed`: names, at most 1000 of each in one event |
 * | `znode.present` | `path`, `zxid`, `version`, `value`, `listing`: a znode found by a listing |
 * | `znode.listed` | `path`, `zxid`, `count`: the listing is complete, and znodes that it did not include do not exist |
 * | `znode.gap` | `path`, `since`, `oldest`: the commits in between are lost, and a listing follows |
 *
 * After a restart, it reports the changes that it missed, or a `znode.gap` if the replicas have forgotten them. `commitHistoryCount` and
 * `commitHistoryKiB` limit their history, and a restart of the ensemble cuts it at the last snapshot.
 *
 * Data that cannot be decoded is reported in `base64`. `/zookeeper` and `/threadkeeper` are reserved and cannot be watched.
 */

import {
  checked,
  defineGenerator,
  type Field,
  fields,
  flag,
  list,
  number,
  oneOf,
  znodePath,
} from 'threadkeeper/plugin';
import { watchTree } from './watch-tree.ts';

const KINDS = ['created', 'changed', 'deleted', 'children'] as const;
const DATA_BYTES_MAX = 1 << 20;

const options = fields({
  /** The znode to watch. It does not have to exist. */
  path: znodePath(),
  /** Watch the whole subtree. If false, watch only the znode and the names of its children. */
  recursive: flag(true),
  /** The changes to report. `children` emits one event for each parent that gains or loses children. */
  kinds: kinds(['created', 'changed', 'deleted']),
  /** On the first run, report only changes from `now` on, or start with a `listing` of all znodes. */
  from: oneOf(['now', 'listing'], 'now'),
  /** How to decode the znode's data. */
  data: oneOf(['text', 'json', 'base64', 'none'], 'text'),
  /** Larger data is replaced by its size, in `omittedBytes`. */
  dataBytesMax: number({ min: 0, max: DATA_BYTES_MAX, whole: true, otherwise: DATA_BYTES_MAX }),
  /** Keep events in order per `znode`, or keep `all` events in order by giving them one key. */
  order: oneOf(['znode', 'all'], 'znode'),
});

export default defineGenerator({
  name: 'znode-watch',
  options,
  generate({ from, ...watched }, { tree, ...context }) {
    if (tree === undefined) throw new Error('the znode-watch generator needs the runtime with its ensemble');
    return watchTree({ watched, from, tree, context });
  },
});

function kinds(otherwise: readonly (typeof KINDS)[number][]): Field<readonly (typeof KINDS)[number][]> {
  const atLeastOne = checked(list(oneOf(KINDS)), ({ length }) =>
    length > 0 ? null : `at least one of ${KINDS.join(', ')}`,
  );
  return { ...atLeastOne, otherwise: { value: otherwise } };
}
