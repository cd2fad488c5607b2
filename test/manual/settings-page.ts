/** docs/appendix/settings.md: every setting with its default, what it may be, and what it means. */

import { EVENT_RETRY_SETTINGS } from '../../core/events/scheduling/poison.ts';
import { COLUMN_SETTINGS, SUMMARY_SETTINGS, TABLE_SETTINGS } from '../../core/events/tables/settings.ts';
import type { Field, Fields, JsonSchema } from '../../core/kit/fields.ts';
import type { ZooField } from '../../core/kit/zoo-key.ts';
import { SECTIONS } from '../../runtime/app/config/configuration.ts';
import * as ensemble from '../../runtime/ensemble/replica/ensemble-config.ts';
import { ADMIN_SETTINGS, UI_SETTINGS } from '../../runtime/ensemble/replica/ensemble-config.ts';
import { KAFKA_SETTINGS } from '../../runtime/ensemble/security/kafka-settings.ts';
import { ACCESS_SETTINGS, TLS_SETTINGS } from '../../runtime/ensemble/security/security-config.ts';
import { STORAGE_SETTINGS } from '../../runtime/ensemble/storage/storage-settings.ts';
import * as pipeline from '../../runtime/pipelines/base/config/pipeline-config.ts';
import { TOPIC_SCHEMA_SETTINGS } from '../../runtime/pipelines/base/schemas/schema-settings.ts';
import type { Meanings } from './meanings.ts';
import { OWN_DEFAULTS } from './own-defaults.ts';
import { withValues } from './values.ts';

const HEAD = `# Settings

Every setting of a [configuration file](configuration.md). A setting is a string unless its default or its values, in parentheses, show otherwise. A name includes its unit: \`tickTimeMs\` is in milliseconds.

The first default of a setting is that of \`start\` and \`threadkeeper start\`. Where [an app](apps.md#the-defaults-of-an-app), [a job](jobs.md#options) or [a workflow](workflows.md) has another, that follows.

For help in your editor, add this line, as \`threadkeeper init\` does:

\`\`\`json
{ "$schema": "./node_modules/threadkeeper/docs/settings.schema.json" }
\`\`\`
`;

interface Group {
  readonly title: string;
  readonly about?: string;
  readonly settings: Fields;
}

const ENSEMBLE: readonly Group[] = [
  { title: 'Replicas and addresses', settings: ensemble.MEMBER_SETTINGS },
  { title: 'Individual servers', about: 'An entry of `servers`:', settings: ensemble.SERVER_SETTINGS },
  { title: 'An external ensemble', settings: ensemble.CONNECT_SETTINGS },
  { title: 'Files', settings: { ...ensemble.FILE_SETTINGS, ...STORAGE_SETTINGS } },
  {
    title: 'Continuous backup',
    about: 'The settings of `backup`. See [backups](backups.md):',
    settings: ensemble.BACKUP_SETTINGS,
  },
  { title: 'Time', settings: ensemble.TIME_SETTINGS },
  { title: 'Sessions', settings: ensemble.SESSION_SETTINGS },
  { title: 'Limits', settings: ensemble.LIMIT_SETTINGS },
  { title: 'Znodes', settings: ensemble.ZNODE_SETTINGS },
  { title: 'Authentication and ACLs', settings: ACCESS_SETTINGS },
  { title: 'TLS', settings: TLS_SETTINGS },
  { title: 'Kafka clients', settings: KAFKA_SETTINGS },
  { title: 'Logs and monitoring', settings: ADMIN_SETTINGS },
  {
    title: 'Web page',
    about: 'The settings of `ui`. `{}` turns it on:',
    settings: UI_SETTINGS,
  },
];

const { HANDLING_SETTINGS, HANDLER_SETTINGS } = pipeline;
const PIPELINES: readonly Group[] = [
  { title: 'A pipeline', about: 'An entry of `pipelines`:', settings: pipeline.PIPELINE_SETTINGS },
  { title: 'A topic', about: 'An entry of `topics`:', settings: pipeline.TOPIC_SETTINGS },
  {
    title: 'Steps',
    about:
      '`generator`, `propagator` and each of the `operators`. Here and in `handler`, `"log"` is short for `{ "use": "log" }`. See [built-in plugins](appendix/built-in-plugins.md).',
    settings: pipeline.STEP_SETTINGS,
  },
  {
    title: 'Generators',
    about: '`generator` also takes:',
    settings: without(pipeline.GENERATOR_SETTINGS, pipeline.STEP_SETTINGS),
  },
  {
    title: 'Handlers',
    about: '`handler` takes these settings and those in the next table:',
    settings: without(HANDLER_SETTINGS, HANDLING_SETTINGS),
  },
  {
    title: 'Batches and failures',
    about: 'In `handler`, or in `handling` for operators without a handler:',
    settings: HANDLING_SETTINGS,
  },
  { title: 'Retries', about: '`retry`:', settings: EVENT_RETRY_SETTINGS },
  {
    title: 'Rate limits',
    about: '`limits` of a handler, its `perKey` and `perTenant`, and an entry of `limiters`:',
    settings: pipeline.LIMIT_SETTINGS,
  },
  { title: 'Schemas of topics', about: 'An entry of `schemas`:', settings: TOPIC_SCHEMA_SETTINGS },
  { title: 'SQL tables', about: 'An entry of `tables`:', settings: TABLE_SETTINGS },
  { title: 'Columns', about: 'An entry of `columns` is a type, or has:', settings: COLUMN_SETTINGS },
  { title: 'Summaries', about: 'An entry of `summaries`:', settings: SUMMARY_SETTINGS },
  { title: 'The timeline', about: 'The `timeline` section:', settings: pipeline.TIMELINE_SETTINGS },
];

export function settingsPage(meanings: Meanings): string {
  const part = (title: string, about: string, groups: readonly Group[]): string =>
    [`## ${title}\n\n${about}\n`, ...groups.map((group) => groupText(group, meanings))].join('\n');
  const aboutEnsemble =
    'The `ensemble` section. Each setting is also an environment variable: `clientPort` is `THREADKEEPER_CLIENT_PORT`. The last column gives its name in a `zoo.cfg`.';
  const aboutPipelines = '[Pipelines](events.md#pipelines) explains how the parts work together.';
  return [
    HEAD,
    `## Sections\n\n${table(SECTIONS, meanings)}`,
    part('Ensemble', aboutEnsemble, ENSEMBLE),
    part('Pipelines', aboutPipelines, PIPELINES),
  ].join('\n');
}

function groupText({ title, about, settings }: Group, meanings: Meanings): string {
  return [`### ${title}\n`, ...(about === undefined ? [] : [`${about}\n`]), table(settings, meanings)].join('\n');
}

function table(settings: Fields, meanings: Meanings): string {
  const fields = Object.entries(settings);
  const hasZoo = fields.some(([, field]) => zooName(field) !== '');
  const line = (cells: readonly string[]): string => `| ${(hasZoo ? cells : cells.slice(0, 3)).join(' | ')} |`;
  return [
    line(['setting', 'default', 'meaning', '`zoo.cfg`']),
    `|${'---|'.repeat(hasZoo ? 4 : 3)}`,
    ...fields.map(([name, field]) => {
      // Where a default follows from other settings, the comment ends with it.
      const [, meaning = '', derived = ''] = /^(.*?)(?: ?Default: (.*)\.)?$/s.exec(meanings.get(field) ?? '') ?? [];
      if (meaning === '') throw new Error(`the setting ${name} needs a comment that says what it is for`);
      const standard = defaultOf(name, field) || derived;
      const defaults = [standard, ...ownDefaultsOf(name, field)].join('; ');
      return line([`\`${name}\``, defaults, withValues(meaning, valuesOf(name, field), standard), zooName(field)]);
    }),
    '',
  ].join('\n');
}

function zooName(field: Field<unknown>): string {
  return 'zoo' in field ? `\`${(field as ZooField<unknown>).zoo.names[0]}\`` : '';
}

function defaultOf(name: string, { otherwise }: Field<unknown>): string {
  if (otherwise === undefined) return '*required*';
  return otherwise.value === undefined ? '' : valueText(name, otherwise.value);
}

function ownDefaultsOf(name: string, field: Field<unknown>): readonly string[] {
  const own = OWN_DEFAULTS.filter((one) => one.field === field);
  return own.map(({ where, value }) => `${where}, ${valueText(name, value)}`);
}

function valueText(name: string, value: unknown): string {
  const rounded = typeof value === 'number' ? roundedOf(name, value) : null;
  return `\`${JSON.stringify(value)}\`${rounded === null ? '' : ` (${rounded})`}`;
}

const ROUND: readonly (readonly [unit: RegExp, steps: readonly (readonly [size: number, name: string])[]])[] = [
  [
    /Bytes/,
    [
      [2 ** 30, 'GiB'],
      [2 ** 20, 'MiB'],
      [2 ** 10, 'KiB'],
    ],
  ],
  [
    /KiB/,
    [
      [2 ** 20, 'GiB'],
      [2 ** 10, 'MiB'],
    ],
  ],
  [
    /Ms/,
    [
      [86_400_000, 'days'],
      [3_600_000, 'hours'],
      [60_000, 'min'],
      [10_000, 's'],
    ],
  ],
];

/** `64 MiB` for 67108864 bytes; null for what is short or odd. */
function roundedOf(name: string, value: number): string | null {
  const steps = ROUND.find(([unit]) => unit.test(name))?.[1] ?? [];
  const [size, unit] = steps.find(([size]) => value >= size && value % size === 0) ?? [];
  if (size === undefined) return null;
  if (unit === 's') return `${value / 1000} s`;
  return `${value / size} ${value === size ? unit?.replace(/s$/, '') : unit}`;
}

function valuesOf(name: string, field: Field<unknown>): string {
  const whole = field.schema?.(() => ({})) ?? {};
  const [schema = whole]: readonly JsonSchema[] = Array.isArray(whole.anyOf) ? whole.anyOf : [];
  if (['generator', 'propagator', 'handler'].includes(name)) return `string or [object](#${TABLES[name]})`;
  if (Array.isArray(schema.enum)) return schema.enum.map((word) => `\`${word}\``).join(', ');
  switch (schema.type) {
    case 'boolean':
      return 'true or false';
    case 'integer':
    case 'number':
      return rangeOf(schema);
    case 'string':
      return field.isPath === true ? 'path' : 'string';
    case 'array':
    case 'object': {
      const what = schema.type === 'array' ? 'list' : 'object';
      return name in TABLES ? `[${what}](#${TABLES[name]})` : what;
    }
    default:
      return field.expected === 'JSON' ? 'JSON' : field.expected;
  }
}

/** Where what is in a setting has a table of its own. */
const TABLES: Readonly<Record<string, string>> = {
  ensemble: 'ensemble',
  backup: 'continuous-backup',
  ui: 'web-page',
  timeline: 'the-timeline',
  servers: 'individual-servers',
  pipelines: 'pipelines',
  topics: 'a-topic',
  schemas: 'schemas-of-topics',
  limiters: 'rate-limits',
  generator: 'steps',
  propagator: 'steps',
  operators: 'steps',
  handler: 'handlers',
  handling: 'batches-and-failures',
  retry: 'retries',
  limits: 'rate-limits',
  perKey: 'rate-limits',
  perTenant: 'rate-limits',
};

function rangeOf({ minimum, maximum }: JsonSchema): string {
  if (typeof minimum !== 'number') return 'number';
  const most = typeof maximum === 'number' ? bound(maximum) : null;
  return most === null ? `${bound(minimum)} or more` : `${bound(minimum)} to ${most}`;
}

/** Null for one that nobody reaches. */
function bound(value: number): string | null {
  if (value >= Number.MAX_SAFE_INTEGER) return null;
  return value.toLocaleString('en-US', { maximumFractionDigits: 6 });
}

function without(settings: Fields, others: Fields): Fields {
  return Object.fromEntries(Object.entries(settings).filter(([name]) => !(name in others)));
}
