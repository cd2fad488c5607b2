import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { condition } from '../../../../core/hooks/condition.ts';
import { fields } from '../../../../core/kit/fields.ts';
import { assert, suite } from '../../../support/suite.ts';

const conditions = suite('core/hooks/condition');

const EVENT: CloudEvent = {
  specversion: '1.0',
  id: '1',
  source: '/s',
  type: 'order.created',
  data: { total: 30, who: 'ann', tags: ['a'], gone: null },
};

async function read(where: unknown) {
  return await fields({ where: condition() })['~standard'].validate({ where });
}

async function holds(where: unknown): Promise<boolean> {
  const result = await read(where);
  if (result.issues !== undefined) throw new Error(JSON.stringify(result.issues));
  return (result.value as { readonly where: (event: CloudEvent) => boolean }).where(EVENT);
}

conditions('say what they say', async () => {
  const cases: readonly (readonly [unknown, boolean])[] = [
    [{ part: 'data.total', atLeast: 30 }, true],
    [{ part: 'data.total', above: 30 }, false],
    [{ part: 'data.total', atLeast: 10, below: 31 }, true],
    [{ part: 'data.total', atMost: 29 }, false],
    [{ part: 'data.who', is: 'ann' }, true],
    [{ part: 'data.who', isNot: 'ann' }, false],
    [{ part: 'data.nobody', isNot: 'ann' }, true],
    [{ part: 'data.who', in: ['bob', 'ann'] }, true],
    [{ part: 'type', matches: '^order\\.' }, true],
    [{ part: 'data.tags', exists: true }, true],
    [{ part: 'data.nobody', exists: false }, true],
    [{ part: 'data.gone', is: null }, true],
    [{ not: { part: 'data.who', is: 'ann' } }, false],
    [
      {
        all: [
          { part: 'type', exists: true },
          { part: 'data.total', is: 30 },
        ],
      },
      true,
    ],
    [{ any: [{ part: 'type', is: 'x' }, { not: { part: 'type', is: 'y' } }] }, true],
    [{ all: [] }, true],
    [{ any: [] }, false],
  ];
  for (const [where, expected] of cases) assert.is(await holds(where), expected, JSON.stringify(where));
});

conditions('compare values of one kind only', async () => {
  for (const where of [
    { part: 'data.total', is: '30' },
    { part: 'data.total', atLeast: '1' },
    { part: 'data.who', atLeast: 1 },
    { part: 'data.total', matches: '30' },
    { part: 'data.nobody', below: 5 },
  ]) {
    assert.is(await holds(where), false, JSON.stringify(where));
  }
});

conditions('that are invalid are refused with what is expected and where', async () => {
  let deep: unknown = { part: 'type', is: 1 };
  for (let depth = 0; depth < 40; depth += 1) deep = { not: deep };
  for (const where of [
    null,
    'x',
    {},
    { part: 'data.x' },
    { part: 'data.x', like: 'y' },
    { part: 'data.x', matches: '(' },
    { part: 'data.x', is: {} },
    { part: 'data.x', all: [] },
    { all: [{ part: 'a' }] },
    { any: {} },
    deep,
  ]) {
    const { issues } = await read(where);
    assert.ok(issues !== undefined && issues.length > 0, JSON.stringify(where));
    assert.match(issues[0]?.message ?? '', /expected a condition/);
  }
});

conditions.run();
