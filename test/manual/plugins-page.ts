/**
 * docs/appendix/built-in-plugins.md, made from the definitions of the built-in plugins: the header of each module is its text, its
 * options with their comments are the table. Write them with `npm run manual`; a test compares the two.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Plugin } from '../../core/hooks/define.ts';
import { HookTable, type StepKind } from '../../core/hooks/plugin-hooks.ts';
import type { Field, Fields } from '../../core/kit/fields.ts';
import type { StandardSchema } from '../../core/kit/standard-schema.ts';
import { importDefault } from '../../runtime/kit/default-export.ts';
import { unpacked } from '../../runtime/kit/own-files.ts';
import { builtInNames, builtInUrl } from '../../runtime/pipelines/base/plugins/built-in.ts';
import { hostOn } from '../support/plugin-host.ts';
import { withValues } from './values.ts';

export interface BuiltIn {
  readonly kind: StepKind;
  readonly name: string;
  /** What it does, in a sentence. */
  readonly summary: string;
  /** All that follows, as Markdown. */
  readonly text: string;
  readonly options: StandardSchema & { readonly shape: Fields };
  /** What each option is for: the comment above it. */
  readonly meanings: ReadonlyMap<string, string>;
}

const KINDS: readonly (readonly [StepKind, string])[] = [
  ['generator', 'Generators produce events.'],
  ['propagator', 'Propagators carry the events of [topics](events.md#topics).'],
  ['operator', '[Operators](operators.md) transform events.'],
  ['handler', 'Handlers process events.'],
];

const INTRODUCTION = `# Built-in plugins

In a [pipeline](events.md#pipelines), choose a plugin with \`use\` and configure it with \`options\`. You can also [write your own](writing-plugins.md).
`;

const LEGEND =
  'An option is a string unless its default or its values, in parentheses, show otherwise. Plain ranges are integers, and names with `Ms` are in milliseconds.';

const CONDITIONS = `## Parts and conditions

A **part** of an event is identified by its path: \`type\`, \`partitionkey\`, \`data.place\`, \`data.items.0\`. Names may contain dots:
\`data.log.level\` finds \`{ "log": { "level": … } }\` and, if that is absent, \`{ "log.level": … }\`.

A **condition** tests a part: \`{ "part": "data.mag", "atLeast": 3 }\`. A condition matches if all its tests do.

| test | matches |
|---|---|
| \`is\`, \`isNot\` | the given string, number, \`true\`, \`false\` or \`null\`. \`isNot\` matches anything else, including absent parts |
| \`in\` | any value in a list |
| \`above\`, \`atLeast\`, \`atMost\`, \`below\` | numbers compared with a number, or strings compared with a string |
| \`matches\` | strings that contain a match of a regular expression |
| \`exists\` | \`true\`: the part is present. \`false\`: it is absent |

Combine them with \`{ "all": [ … ] }\`, \`{ "any": [ … ] }\` and \`{ "not": … }\`.
`;

export async function builtInPlugins(): Promise<readonly BuiltIn[]> {
  const names = KINDS.flatMap(([kind]) => builtInNames(kind).map((name) => ({ kind, name })));
  return await Promise.all(names.map(readPlugin));
}

export function pluginsPage(plugins: readonly BuiltIn[]): string {
  const overview: string[] = [];
  const sections: string[] = [];
  for (const [kind, text] of KINDS) {
    const ofKind = plugins.filter((plugin) => plugin.kind === kind);
    overview.push(
      `- **${kind}s:** ${ofKind.map(({ name }) => `[\`${name}\`](#${name.toLowerCase()}-${kind})`).join(', ')}`,
    );
    sections.push(`## ${kind[0]?.toUpperCase()}${kind.slice(1)}s\n\n${text}\n`);
    sections.push(...ofKind.map((plugin, index) => pluginSection(plugin, ofKind.slice(0, index))));
  }
  const page = [INTRODUCTION, ...overview, '', LEGEND, '', CONDITIONS, ...sections].join('\n');
  return `${page.replace(/\n{3,}/g, '\n\n').trimEnd()}\n`;
}

async function readPlugin({ kind, name }: Pick<BuiltIn, 'kind' | 'name'>): Promise<BuiltIn> {
  const url = builtInUrl(kind, name) ?? '';
  const plugin = (await importDefault(url)) as Plugin;
  const hooks = new HookTable((error) => {
    throw error;
  });
  plugin.apply(hostOn(hooks, name));
  const source = fileURLToPath(unpacked(url).replace('/dist/', '/').replace(/\.js$/, '.ts'));
  const code = readFileSync(source, 'utf8');
  const [, header = ''] = /^\/\*\*\n([\s\S]*?)\n \*\/$/m.exec(code) ?? [];
  const [first = '', ...rest] = header.replace(/^ \* ?/gm, '').split('\n\n');
  const summary = first.replace(/^The `[\w-]+` \w+: /, '').replaceAll('\n', ' ');
  const options = hooks[kind].recipeOf(name)?.options as BuiltIn['options'];
  return {
    kind,
    name,
    summary: `${summary[0]?.toUpperCase()}${summary.slice(1)}`,
    text: toMarkdown(rest),
    options,
    // Options that several plugins share stand in a file of their own, beside them or imported.
    meanings: new Map([...filesAround(source, code), code].flatMap(readMeanings)),
  };
}

function filesAround(path: string, code: string): readonly string[] {
  const names = readdirSync(dirname(path)).filter((name) => name.endsWith('.ts'));
  const imported = code.match(/(?<=from ')\.\.\/streams\/[^']+/g) ?? [];
  return [...names, ...imported].map((name) => readFileSync(join(dirname(path), name), 'utf8'));
}

function readMeanings(code: string): readonly (readonly [option: string, meaning: string])[] {
  return [...code.matchAll(/^ {2}\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n {2}(\w+):/gm)].map(
    ([, comment = '', option = '']) => [
      option,
      comment
        .replace(/\s*\n\s*\* ?/g, ' ')
        .replace(/\s+/g, ' ')
        .replace(/\.? $/, '')
        .trim(),
    ],
  );
}

/** Indented paragraphs are code; code in JavaScript goes on behind an empty line. */
function toMarkdown(paragraphs: readonly string[]): string {
  const blocks: string[] = [];
  for (const paragraph of paragraphs) {
    const code = paragraph.startsWith('    ') ? paragraph.replace(/^ {4}/gm, '') : null;
    const before = blocks.at(-1);
    if (code === null) blocks.push(paragraph);
    else if (before?.startsWith('```js\n'))
      blocks[blocks.length - 1] = `${before.slice(0, -'```'.length)}\n${code}\n\`\`\``;
    else blocks.push(`\`\`\`${languageOf(code)}\n${code}\n\`\`\``);
  }
  return blocks.join('\n\n');
}

function languageOf(code: string): string {
  if (code.startsWith('{')) return 'json';
  return /^(\/\/|import )/.test(code) ? 'js' : 'sh';
}

/** Several options that an earlier plugin of the page also has become a link to that plugin. */
function pluginSection(plugin: BuiltIn, earlier: readonly BuiltIn[]): string {
  const { kind, name, summary, text } = plugin;
  const rows = optionRows(plugin);
  const sharedWith = (other: BuiltIn) =>
    [...optionRows(other)].filter(([option, row]) => rows.get(option) === row).map(([option]) => option);
  const similar = earlier.find((other) => sharedWith(other).length > 1);
  const shared = similar === undefined ? [] : sharedWith(similar);
  const own = [...rows].filter(([option]) => !shared.includes(option)).map(([, row]) => row);
  const parts = [`### \`${name}\` ${kind}`, summary, text];
  if (own.length > 0) parts.push(['| option | default | meaning |', '|---|---|---|', ...own].join('\n'));
  if (similar !== undefined) {
    parts.push(
      `Options shared with [\`${similar.name}\`](#${similar.name.toLowerCase()}-${kind}): \`${shared.join('`, `')}\`.`,
    );
  }
  return `${parts.join('\n\n')}\n`;
}

function optionRows({ name, options, meanings }: BuiltIn): ReadonlyMap<string, string> {
  const rows = Object.entries(options.shape).map(([option, field]) => {
    const meaning = meanings.get(option);
    if (meaning === undefined) throw new Error(`option ${option} of ${name} needs a comment that says what it is for`);
    const standard = defaultText(option, field);
    return [option, `| \`${option}\` | ${standard} | ${withValues(meaning, valueText(field), standard)} |`] as const;
  });
  return new Map(rows);
}

function valueText({ expected }: Field<unknown>): string {
  return expected
    .replace(/a condition: .*/, '[condition](#parts-and-conditions)')
    .replaceAll('non-empty ', '')
    .replace(/(?<![.\d])\d{5,}/g, (digits) => Number(digits).toLocaleString('en'))
    .replace('number of ', 'number, ')
    .replace('whole number', 'integer')
    .replace(/, each element (an? )?/, ' of ')
    .replace(/list of (string|object|integer)\b/, 'list of $1s')
    .replace(/one of (.+)$/, (_, choices: string) => `\`${choices.split(', ').join('`, `')}\``)
    .replace(/^an? /, '')
    .replace(/^integer, /, '');
}

function defaultText(name: string, { otherwise }: Field<unknown>): string {
  if (otherwise === undefined) return 'required';
  const { value } = otherwise;
  if (value === null || value === undefined) return '';
  const readable = typeof value === 'number' ? withUnit(name, value) : null;
  return `\`${JSON.stringify(value)}\`${readable === null ? '' : ` (${readable})`}`;
}

const UNITS = {
  bytes: [
    ['MiB', 1 << 20],
    ['KiB', 1 << 10],
  ],
  time: [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['s', 1000],
  ],
} as const;

/** 67108864 bytes as 64 MiB; null for what is as readable as it is. */
function withUnit(name: string, value: number): string | null {
  const units = /bytes/i.test(name) ? UNITS.bytes : /Ms(Max)?$/.test(name) ? UNITS.time : [];
  const unit = units.find(([, size]) => value >= size && value % size === 0);
  return unit === undefined ? null : `${value / unit[1]} ${unit[0]}`;
}
