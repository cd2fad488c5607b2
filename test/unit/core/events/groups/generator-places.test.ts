/**
 * Tries every world of up to three processes and three generators, with every combination of who can run what.
 */
import { type GeneratorHost, placeGenerators } from '../../../../../core/events/groups/generator-places.ts';
import { assert, suite } from '../../../../support/suite.ts';

const places = suite('events/groups/generator-places');

const GENERATORS = ['clock', 'feed', 'import'];

function hostsOf(count: number, able: readonly string[] = GENERATORS): readonly GeneratorHost[] {
  return Array.from({ length: count }, (_, index) => ({ name: `web-${index + 1}`, generators: able }));
}

function loadsOf(hosts: readonly GeneratorHost[]): readonly number[] {
  const owners = [...placeGenerators(hosts).values()];
  return hosts.map(({ name }) => owners.filter((owner) => owner === name).length);
}

function* worlds(): Generator<readonly GeneratorHost[]> {
  const subsets = 2 ** GENERATORS.length;
  for (let code = 0; code < subsets ** 3; code += 1) {
    yield hostsOf(3).map(({ name }, index) => {
      const bits = Math.floor(code / subsets ** index) % subsets;
      return { name, generators: GENERATORS.filter((_, bit) => (bits >> bit) & 1) };
    });
  }
}

places('every generator that some process can run has one process, which can run it', () => {
  for (const hosts of worlds()) {
    const placed = placeGenerators(hosts);
    assert.equal(
      [...placed.keys()].sort(),
      GENERATORS.filter((one) => hosts.some((host) => host.generators.includes(one))),
    );
    for (const [generator, name] of placed) {
      assert.ok(hosts.find((host) => host.name === name)?.generators.includes(generator), `${generator} at ${name}`);
    }
  }
});

places('processes that see the same list in another order agree', () => {
  for (const hosts of worlds()) assert.equal(placeGenerators(hosts), placeGenerators(hosts.toReversed()));
});

places('generators spread evenly over processes that can run them all', () => {
  assert.equal(loadsOf(hostsOf(3)), [1, 1, 1]);
  const twelve = Array.from({ length: 12 }, (_, index) => `feed-${index}`);
  for (const count of [1, 2, 3, 4, 5]) {
    const loads = loadsOf(hostsOf(count, twelve));
    assert.ok(Math.max(...loads) <= Math.ceil(12 / count), String(loads));
  }
});

places('without processes there is nothing to place', () => {
  assert.is(placeGenerators([]).size, 0);
});

places.run();
