/** The list of the newest keys, against sorting all of them. */

import { LabelIndex } from '../../../../../core/events/labels/label-index.ts';
import { NewestKeys, type NewestRequest } from '../../../../../core/events/labels/newest-keys.ts';
import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('labels/newest keys');
const ALL = {
  by: 'started',
  where: { status: true },
  prefix: '',
  since: null,
  until: null,
  after: null,
  limit: 50,
} as const;

function pageOf(labels: LabelIndex, request: NewestRequest) {
  const search = new NewestKeys(request);
  for (;;) {
    const page = search.step(labels);
    if (page !== null) return page;
  }
}

t('the pages have each matching key once, newest first, and those without a time last', () => {
  const random = seededChance(1);
  const pick = <Value>(...values: Value[]) => values[Math.floor(random() ** 2 * values.length)] as Value;
  const labels = new LabelIndex(memoryStore());
  const runs = Array.from({ length: 1500 }, (_, at) => ({
    key: `${pick('a/', '"b"/', 'c/')}${at}`,
    status: pick('done', 'running', 'held'),
    started: at % 9 === 0 ? '' : String(100 + Math.floor(random() * 400)),
  })).sort((a, b) => (`${a.started} ${a.key}` < `${b.started} ${b.key}` ? 1 : -1));
  for (const { key, status, started } of runs)
    labels.update(key, '', JSON.stringify({ status, started: started || undefined }));
  for (let round = 0; round < 60; round += 1) {
    const [status, prefix] = [pick<string | true>(true, 'done', 'held', 'none'), pick('', '"b"/', 'c/')];
    const [since, until] = [pick(null, '200', '490'), pick(null, '300')];
    const request = { ...ALL, where: { status }, prefix, since, until };
    let page = pageOf(labels, request);
    const found = [...page.keys];
    while (page.next !== null) {
      page = pageOf(labels, { ...request, after: page.next });
      found.push(...page.keys);
    }
    const wanted = runs
      .filter((run) => (status === true || run.status === status) && run.key.startsWith(prefix))
      .filter(({ started }) => started >= (since ?? '') && started < (until ?? '999'));
    assert.equal(
      found,
      wanted.map(({ key }) => key),
      JSON.stringify(request),
    );
  }
});

function readsOfFirstPages(waiting: number): readonly number[] {
  const store = memoryStore();
  const labels = new LabelIndex(store);
  for (let at = 0; at < waiting; at += 1)
    labels.update(
      `${at < 9 ? 'b' : 'a'}/${at}`,
      '',
      JSON.stringify({ status: at < 3 ? 'held' : 'running', started: `${1e6 + at}` }),
    );
  labels.flush();
  let reads = 0;
  const counted = <Found>(found: Found): Found => {
    reads += Array.isArray(found) ? found.length : 1;
    return found;
  };
  const [get, keys] = [store.get.bind(store), store.keys.bind(store)];
  store.get = (key) => counted(get(key));
  store.keys = (range) => counted(keys(range));
  return [{}, { where: { status: 'running' } }, { where: { status: 'held' } }, { prefix: 'b/' }].map((filter) => {
    reads = 0;
    assert.ok(pageOf(labels, { ...ALL, ...filter }).keys.length >= 3);
    return reads;
  });
}

t('a first page reads as many records with 20,000 waiting runs as with 2,000', () => {
  assert.equal(readsOfFirstPages(20_000), readsOfFirstPages(2000));
});

t.run();
