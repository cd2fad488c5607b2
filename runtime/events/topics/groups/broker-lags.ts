/** The lag of this process's groups at external brokers, for metrics. A scrape cannot wait for a broker, so it gets the last measurement. */

import type { BrokerGroups, BrokerMember, Clock } from '../../../../core/hooks/steps.ts';

const MEASURE_MS = 5000;

interface GroupLag {
  readonly group: string;
  readonly topic: string;
  readonly lag: number;
}

export class BrokerLags {
  readonly #lags = new Map<BrokerMember, GroupLag>();

  /** The same groups, whose members are measured until they close. */
  watch(groups: BrokerGroups, clock: Clock): BrokerGroups {
    return {
      ...groups,
      join: (membership) => {
        const left = new AbortController();
        const onClose = (): Promise<void> => {
          left.abort();
          this.#lags.delete(member);
          return membership.onClose();
        };
        const member = groups.join({ ...membership, onClose });
        this.#measure(member, membership, clock, left.signal).catch(() => {}); // it has left
        return member;
      },
    };
  }

  /** One entry for each group and topic. */
  report(): readonly GroupLag[] {
    const sums = new Map<string, GroupLag>();
    for (const one of this.#lags.values()) {
      const key = `${one.group}/${one.topic}`;
      sums.set(key, { ...one, lag: one.lag + (sums.get(key)?.lag ?? 0) });
    }
    return [...sums.values()];
  }

  async #measure(member: BrokerMember, { group, topic }: Omit<GroupLag, 'lag'>, clock: Clock, signal: AbortSignal) {
    await member.joined?.();
    for (;;) {
      // While the broker is unavailable, the last value stays, and `status` shows the stall.
      const lag = await Promise.resolve(member.lag?.()).catch(() => undefined);
      if (lag !== undefined && !signal.aborted) this.#lags.set(member, { group, topic, lag });
      await clock.wait(MEASURE_MS, signal);
    }
  }
}
