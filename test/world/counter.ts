/** The least that a world needs: one pipeline that counts, and an auditor that compares its count with what was acknowledged. */

import { type Auditor, type StepKinds, stepKind, Violation, type World } from './contracts.ts';

const counts = new WeakMap<Auditor, { least: number; most: number }>();

export function createAuditor({ site, clock }: Omit<World, 'auditor'>): Auditor {
  const bounds = { least: 0, most: 0 };
  const auditor: Auditor = {
    program({ library, log }) {
      const counter = library.plugin.defineHandler<undefined, number>({
        name: 'counter',
        state: true,
        create: () => ({ handle: (_event, { state }) => ({ state: (state ?? 0) + 1 }) }),
      });
      return { app: library.threadkeeper.defineApp({ handlers: [counter], signals: false, log, config: {} }) };
    },
    hear: () => undefined,
    async finish() {
      await clock.sleep(60_000);
      const outcome = await site.services[0]?.running?.call(({ app }) => app.stateOf('counter', 'a'));
      const count = outcome?.type === 'returned' ? Number(outcome.value ?? 0) : Number.NaN;
      if (!(count >= bounds.least && count <= bounds.most))
        throw new Violation('an event counts once', JSON.stringify({ outcome, bounds }));
    },
  };
  counts.set(auditor, bounds);
  return auditor;
}

export const WORK: StepKinds = {
  count: stepKind({
    type: 'work',
    pick: () => ({}),
    async play(_, { site, auditor }) {
      const bounds = counts.get(auditor) ?? { least: 0, most: 0 };
      bounds.most += 1;
      const outcome = await site.services[0]?.running?.call(({ app }) =>
        app.publish('counter', { type: 'add', partitionkey: 'a', data: 1 }),
      );
      if (outcome?.type === 'returned') bounds.least += 1;
    },
  }),
};
