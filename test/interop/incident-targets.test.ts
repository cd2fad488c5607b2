/** What prometheus-incidents.yml makes of targets that come and go. promtool evaluates it; monitoring/install brings that. */

import { suite } from '../support/suite.ts';
import { assertRules, checkOf } from './incidents/alerts.ts';
import { SCRAPE_MS } from './incidents/stage.ts';

const t = suite('interop/incident targets');
const PER_MINUTE = 60_000 / SCRAPE_MS;
const ALERTS = 'count by (namespace, code) (ALERTS{alertstate="firing"})';
const UP: Readonly<Record<string, string>> = { ' ': 'stale', x: '0' };
const FINDINGS = {
  s: 'code="stalled",level="bad",subject="mail"',
  c: 'code="crash-loop",level="bad",subject="the process"',
};
const CODES: Readonly<Record<string, string>> = { s: 'stalled', c: 'crash-loop', d: 'down' };

/**
 * Each character is a minute. A pod is healthy (-), fails its scrapes (x), has a finding (s, c), or is no target (a space).
 * A namespace has no alert (-), or one with the code of that letter, in the middle of the minute. An incident counts for a minute after its end.
 */
function play(pods: Readonly<Record<string, string>>, alerts: Readonly<Record<string, string>>): void {
  const series = Object.entries(pods).flatMap(([name, story]) => {
    const [namespace, instance] = name.split('/');
    const target = `job="threadkeeper",namespace="${namespace}",instance="${instance}"`;
    const valuesOf = (valueIn: (minute: string) => string) =>
      [...`${story} `].flatMap((minute) => Array(PER_MINUTE).fill(valueIn(minute))).join(' ');
    return [
      { series: `up{${target}}`, values: valuesOf((minute) => UP[minute] ?? '1') },
      ...Object.entries(FINDINGS).map(([letter, labels]) => ({
        series: `threadkeeper_incident{${target},${labels}}`,
        values: valuesOf((minute) => (minute === letter ? '50' : 'stale')),
      })),
    ];
  });
  const [{ length } = ''] = Object.values(alerts);
  const checks = Array.from({ length }, (_, minute) => {
    const firing = Object.entries(alerts).flatMap(([namespace, story]) => {
      const code = CODES[story.charAt(minute)];
      return code === undefined ? [] : `namespace="${namespace}",code="${code}"`;
    });
    return checkOf((minute + 0.5) * PER_MINUTE, ALERTS, firing);
  });
  assertRules('prometheus-incidents.yml', series, checks);
}

// biome-ignore format: the minutes are aligned
const STORIES = {
  'a deployment whose targets are dropped is down, although another namespace is healthy': [
    { 'shop/a': '--      ----',
      'test/a': '------------' },
    { shop:     '-----ddd----' }],
  'scaling down raises no alert': [
    { 'shop/a': '--        ',
      'shop/b': '----------' },
    { shop:     '----------' }],
  'a rolling deploy raises no alert': [
    { 'shop/a': '-x        ',
      'shop/b': '---x      ',
      'shop/c': '  x-------',
      'shop/d': '    x-----',
      'shop/e': '----------' },
    { shop:     '----------' }],
  'pods that are replaced and never respond are down': [
    { 'shop/a': '-xx     ',
      'shop/b': '   xx   ',
      'shop/c': '     xxx' },
    { shop:     '----dddd' }],
  'an incident continues in the next pod': [
    { 'shop/a': '-ss        ',
      'shop/b': '   ss      ',
      'shop/c': '     ss----' },
    { shop:     '----ssss---' }],
  'an incident continues if each pod needs a while to find it': [
    { 'shop/a': '--s      ',
      'shop/b': '   --s   ',
      'shop/c': '      --s' },
    { shop:     '-----ss-s' }],
  'a deploy that ends a short incident raises no alert': [
    { 'shop/a': '-ss      ',
      'shop/b': '   ------' },
    { shop:     '---------' }],
  'a crash loop keeps its cause while its pod is dropped': [
    { 'shop/a': '-c   c    ' },
    { shop:     '----cccccc' }],
  'each namespace has its own alert': [
    { 'shop/a': 'ssssss---',
      'test/a': '--ssssss-' },
    { shop:     '---ssss--',
      test:     '-----ssss' }],
} as const;

for (const [title, [pods, alerts]] of Object.entries(STORIES)) t(title, () => play(pods, alerts));

t.run();
