/** Under which conditions figures were taken: without them a figure may not be quoted. */

import { spawnSync } from 'node:child_process';
import { cpus, loadavg, release, totalmem, type } from 'node:os';

export interface Conditions {
  readonly date: string;
  readonly command: string;
  readonly commit: string;
  readonly machine: string;
  readonly disk: string;
  readonly node: string;
  readonly java: string;
  /** Load average of the minute before: what else the machine was doing. */
  readonly loadBefore: number;
}

export function conditions(directory: string): Conditions {
  return {
    date: new Date().toISOString().slice(0, 16).replace('T', ' '),
    command: commandOf(process.argv.slice(2)),
    commit: commitOfCheckout(),
    machine: `${cpus().length} × ${cpus()[0]?.model ?? 'unknown'}, ${Math.round(totalmem() / 2 ** 30)} GiB, ${type()} ${release()}`,
    disk: said('findmnt', ['--noheadings', '--output', 'FSTYPE', '--target', directory]),
    node: process.version,
    java: said('java', ['-version']).split('\n')[0] ?? 'none',
    loadBefore: loadavg()[0] ?? 0,
  };
}

/** As a reader would type it: without `--record`, and without the paths of this machine. */
export function commandOf(args: readonly string[]): string {
  const words = args.flatMap((argument) => /^(--\w+)=(.*)$/.exec(argument)?.slice(1) ?? argument);
  const shown = words.flatMap((word, at) => {
    if (word === '--record' || word === '--dir' || words[at - 1] === '--dir') return [];
    return words[at - 1] === '--baseline' ? 'DIR' : quoted(word);
  });
  return `npm run bench -- ${shown.join(' ')}`;
}

export function showConditions(taken: Conditions): string {
  return [
    `- \`${taken.command}\` on ${taken.date} UTC at commit ${taken.commit}; load average before: ${taken.loadBefore.toFixed(2)}`,
    `- ${taken.machine}, ${taken.disk}; Node.js ${taken.node}; ${taken.java}`,
  ].join('\n');
}

/** Finds what `showConditions` has written in a report. */
export function readConditions(report: string): Record<'block' | 'command' | 'commit' | 'machine', string> {
  const found = /^- `(.*)` on .* at commit (\S+);.*\n- (.*)$/m.exec(report);
  if (found === null) throw new Error('the report does not state its conditions');
  const [block, command = '', commit = '', machine = ''] = found;
  return { block, command, commit, machine };
}

/** Recorded results change no code, so they don't make it dirty. */
function commitOfCheckout(): string {
  const commit = said('git', ['rev-parse', '--short=8', 'HEAD']);
  if (!/^[0-9a-f]+$/.test(commit)) return 'unknown';
  const pages = ['README.md', 'test/bench/RESULTS.md'].map((path) => `:(top,exclude)${path}`);
  const changes = said('git', ['diff', '--name-only', 'HEAD', '--', ':/', ...pages]);
  return changes === '' ? commit : `${commit}-dirty`;
}

/** As you type it into a shell. */
function quoted(argument: string): string {
  return /^[\w./=-]+$/.test(argument) ? argument : `'${argument}'`;
}

/** What a program prints, on either stream (java tells its version on stderr); `none` where it does not exist. */
function said(program: string, args: readonly string[]): string {
  const { stdout, stderr, error } = spawnSync(program, args, { encoding: 'utf8' });
  if (error !== undefined) return 'none';
  return (stdout.trim() || stderr.trim()).replace(/[ \t]+/g, ' ');
}
