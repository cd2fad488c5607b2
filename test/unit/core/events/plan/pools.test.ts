/** Which pipelines a start on Kafka leaves to other pools, and who replies for a topic. */

import { type CatalogEntry, changeCatalog, type WantedPipeline } from '../../../../../core/events/plan/catalog.ts';
import { ofOtherPools, type PoolFacts, readersOf, replierAmong } from '../../../../../core/events/plan/pools.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/plan/pools');

function job(name: string, more: Partial<WantedPipeline> = {}): WantedPipeline {
  const rest = { key: '', formerly: null, splitFrom: null, letters: null, partitions: null };
  return { name, topic: name, propagator: 'kafka', isReader: true, ...rest, ...more };
}

const record = (catalog: readonly CatalogEntry[], ...wanted: WantedPipeline[]) =>
  changeCatalog(catalog, wanted).changes.map(({ after }) => after);
const [mail, video] = [job('mail'), job('video')];
const BOTH = ['mail', 'video'];

const STARTS: Record<string, readonly [wanted: WantedPipeline, Partial<PoolFacts>, isKept: boolean]> = {
  'a live process runs it': [mail, { live: ['video'], deployed: [BOTH] }, true],
  'its pool is stopped': [mail, { deployed: [['video']] }, true],
  'this pool has run without it before': [mail, { deployed: [BOTH, ['mail']] }, true],
  'this pool has always had it': [mail, { deployed: [BOTH] }, false],
  'a reload removes it': [mail, { live: BOTH, own: BOTH }, false],
  'a new name takes its topic': [job('film', { topic: 'video' }), { live: ['video'] }, false],
};

for (const [when, [wanted, facts, isKept]] of Object.entries(STARTS))
  t(`a pipeline is ${isKept ? 'left alone' : 'missing'} if ${when}`, () => {
    const { changes } = changeCatalog(record([], video), [wanted]);
    assert.is(ofOtherPools(changes, { live: [], deployed: [], own: [], ...facts }).length, Number(isKept));
  });

t('a request for a topic that was renamed with its pipeline goes to the new topic, under the stored name', () => {
  const catalog = record(record([], video), job('film', { formerly: 'video' }));
  const replier = replierAmong(readersOf(catalog, 'video'), undefined);
  assert.equal([replier?.storedName, replier?.topic], ['video', 'film']);
});

t('a request has to choose among several readers, unless the others are removed', () => {
  const two = record([], video, job('audit', { topic: 'video' }));
  assert.throws(() => replierAmong(two, undefined), /several pipelines/);
  assert.throws(() => replierAmong(two, 'typo'), /does not handle topic video/);
  assert.is(replierAmong(two, 'audit')?.storedName, 'audit');
  assert.is(replierAmong(record(two, video), undefined)?.storedName, 'video');
});

t.run();
