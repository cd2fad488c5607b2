/**
 * The `znode-aggregate` handler: keeps running aggregates of events in znodes, as JSON.
 *
 *     {
 *       "use": "znode-aggregate",
 *       "options": {
 *         "root": "/earthquakes",
 *         "value": "data.mag",
 *         "groups": {
 *           "by-region": { "by": "data.place", "after": ", " },
 *           "by-magnitude": { "by": "data.mag", "floor": 1 },
 *           "by-day": { "every": "day" }
 *         }
 *       }
 *     }
 *
 * | rule of `groups` | the group of an event |
 * |---|---|
 * | `{ "by": "data.place" }` | the value of a part, as a string |
 * | `{ "by": "data.place", "after": ", " }` | whatever follows the last occurrence of `after` in that value |
 * | `{ "by": "data.mag", "floor": 1 }` | the value of a numeric part, rounded down to a multiple of `floor` |
 * | `{ "every": "hour" }`, also `minute`, `day` | the event's time, in the time zone `timezone` |
 *
 * `<root>/total` covers all events, and `<root>/<folder>/<group>` those of a group:
 * `{"count":3,"sum":6.3,"mean":2.1,"min":1.2,"max":3.1,"last":"…"}`, where `last` is the time of the last event handled. An event whose value
 * is missing (absent, `null`, an empty string, `NA`) counts in `count` and in `missing`, and is left out of the rest, as in SQL. Any other
 * value that is not a number fails the event, also in a group with `floor`. An event that lacks a group's part is left out of that group only.
 * Characters that a znode's name cannot have are escaped as in a URL, so the group `a/b` is in `a%2Fb`.
 */

import {
  type CloudEvent,
  type Combination,
  checked,
  defineHandler,
  fields,
  localTimeIn,
  number,
  numberAt,
  object,
  oneOf,
  optional,
  partOf,
  record,
  text,
  timeZone,
  type ValuesOf,
  znodePath,
} from 'threadkeeper/plugin';

const group = {
  by: optional(text()),
  after: optional(text()),
  floor: optional(number({ min: 1e-9 })),
  every: optional(oneOf(['minute', 'hour', 'day'])),
};

type Group = ValuesOf<typeof group>;

const options = fields({
  /** The parent znode of all aggregates. */
  root: checked(znodePath(), (path) => (path === '/' ? 'a znode below /' : null)),
  /** Part of the event to aggregate. By default, events are only counted. */
  value: optional(text()),
  /** A rule for each folder name, as above. Each group gets a znode in that folder. */
  groups: record(
    checked(object(group), ({ by, every }) => ((by === null) === (every === null) ? 'either "by" or "every"' : null)),
  ),
  /** IANA name of the time zone for groups that use `every`. */
  timezone: timeZone(),
});

/** How much of an RFC 3339 time names the unit. */
const TIME_PREFIX = { minute: 16, hour: 13, day: 10 } as const;

export default defineHandler({
  name: 'znode-aggregate',
  options,
  create({ root, value: valuePart, groups, timezone }) {
    const localTime = localTimeIn(timezone);
    return {
      handleBatch(events) {
        const deltas = new Map<string, Delta>();
        for (const event of events) {
          const value = valuePart === null ? undefined : numberAt(event, valuePart);
          deltaAt(deltas, `${root}/total`).add(value, event.time);
          for (const [folder, rule] of Object.entries(groups)) {
            const name = groupOf(event, rule, localTime);
            if (name !== null) deltaAt(deltas, `${root}/${folder}/${name}`).add(value, event.time);
          }
        }
        return { znodes: [...deltas].map(([path, delta]) => ({ type: 'combine', path, fields: delta.toFields() })) };
      },
    };
  },
});

/** The change that one batch makes to one znode. */
class Delta {
  #count = 0;
  #missing = 0;
  #sum = 0;
  #min = Infinity;
  #max = -Infinity;
  #last: string | null = null;

  /** @param value  null if it is missing; undefined if events are only counted */
  add(value: number | null | undefined, time: string | undefined): void {
    this.#count += 1;
    this.#last = time ?? this.#last;
    if (value === null) this.#missing += 1;
    if (value === null || value === undefined) return;
    this.#sum += value;
    this.#min = Math.min(this.#min, value);
    this.#max = Math.max(this.#max, value);
  }

  toFields(): Readonly<Record<string, Combination>> {
    return {
      count: { by: 'sum', value: this.#count },
      ...(this.#missing === 0 ? {} : { missing: { by: 'sum', value: this.#missing } }),
      ...(this.#min === Infinity
        ? {}
        : {
            sum: { by: 'sum', value: this.#sum },
            mean: { by: 'ratio', of: ['sum', 'count - missing'], decimals: 3 },
            min: { by: 'min', value: this.#min },
            max: { by: 'max', value: this.#max },
          }),
      ...(this.#last === null ? {} : { last: { by: 'last', value: this.#last } }),
    };
  }
}

function deltaAt(deltas: Map<string, Delta>, path: string): Delta {
  const delta = deltas.getOrInsertComputed(path, () => new Delta());
  return delta;
}

/** The name of the event's group, as a valid znode name; null if the event has none. */
function groupOf(
  event: CloudEvent,
  { by, after, floor, every }: Group,
  localTime: (ms: number) => number,
): string | null {
  if (every !== null) {
    return event.time === undefined
      ? null
      : new Date(localTime(Date.parse(event.time))).toISOString().slice(0, TIME_PREFIX[every]);
  }
  if (by === null) return null;
  if (floor !== null) {
    const amount = numberAt(event, by);
    return amount === null ? null : String(floorTo(amount, floor));
  }
  const value = partOf(event, by);
  if (value === undefined || value === null || typeof value === 'object') return null;
  const whole = String(value);
  const cut = after === null ? -1 : whole.lastIndexOf(after);
  return znodeName(cut === -1 || after === null ? whole : whole.slice(cut + after.length));
}

/** 0.3 / 0.1 is 2.9999999999999996, and 3 * 0.1 is 0.30000000000000004, so digits after the 12th are ignored. */
function floorTo(value: number, unit: number): number {
  const multiple = Math.floor(Number((value / unit).toPrecision(12)));
  return Number((multiple * unit).toPrecision(12));
}

/**
 * Characters that ZooKeeper does not allow in names, including emoji, and the names `.` and `..`. A slash would create another level.
 * A percent sign is escaped only if it looks like an escape, which is enough to keep any two names apart.
 */
const ESCAPED = /[/\p{Cc}\p{Co}\p{Cs}\u{fff0}-\u{10ffff}]|%(?=[\dA-F]{2})|^\.\.?$/gu;

/** As in a URL: `a/b` becomes `a%2Fb`. Null for a blank name. */
function znodeName(name: string): string | null {
  const escaped = (text: string): string => Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '%$&');
  return name.trim().replace(ESCAPED, escaped) || null;
}
