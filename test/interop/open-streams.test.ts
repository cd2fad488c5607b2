// timeout: 1900s
/** Each kind of step and each operator continues the open state of the last release on Apache Kafka (E122). */

import { startTestEnsemble } from 'threadkeeper/testing';
import { checkUpgrade, ENDINGS, type Place } from '../release/open-streams/story.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { suite } from '../support/suite.ts';

const t = suite('interop/open-streams', { timeoutMs: 900_000 });

let broker: ApacheKafka;
let ensemble: Awaited<ReturnType<typeof startTestEnsemble>>;
t.before(async () => {
  [broker, ensemble] = await Promise.all([startApacheKafka(), startTestEnsemble({ replicas: 1 })]);
});
t.after(() => broker.stop());
t.after(() => ensemble.close());

for (const ending of ENDINGS)
  t(`after a ${ending} of the last release, all results are as if it had continued`, async () => {
    const options = { brokers: broker.address, prefix: `${ending}.`, sessionTimeoutMs: 6000 };
    const place: Place = (name) => ({
      ensemble: { connect: `${ensemble.connectString}/${ending}`, name, storeDir: 'stores' },
      propagator: { use: 'kafka', options },
    });
    await checkUpgrade(place, ending);
  });

t.run();
