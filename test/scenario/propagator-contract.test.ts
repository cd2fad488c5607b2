/** The built-in propagators keep the contract that `propagatorChecks` gives to everybody; `kafka` in test/interop. */

import { propagatorChecks } from '../../runtime/app/testing.ts';
import { SmallBroker } from '../support/small-broker.ts';
import { assert, suite } from '../support/suite.ts';

const contract = suite('scenario/propagator contract');

const PROPAGATORS = [
  { use: 'memory', options: { partitions: 3 } },
  { use: 'log', options: { partitions: 3 } },
];

for (const propagator of PROPAGATORS) {
  for (const { name, run } of propagatorChecks(propagator)) contract(`${propagator.use}: ${name}`, run);
}

const IN_OUTAGES = [
  ['unavailable', /^passed\npassed$/],
  ['forgets', /lost 10 of them\n.*lost 10 of them$/],
  ['buffers', /^passed\n.*lost 10 of them$/],
  ['fails', /must wait or throw an UnavailableError, but it threw Error: no connection\npassed$/],
] as const;

for (const [inOutage, expected] of IN_OUTAGES) {
  contract(`the checks of an outage pass only a propagator that loses nothing: ${inOutage}`, async () => {
    const broker = new SmallBroker();
    const outcomes: string[] = [];
    for (const { name, run } of propagatorChecks({ use: broker.plugin(inOutage), broker }))
      if (name.startsWith('outage')) outcomes.push(await run().then(() => 'passed', String));
    assert.match(outcomes.join('\n'), expected);
  });
}

contract.run();
