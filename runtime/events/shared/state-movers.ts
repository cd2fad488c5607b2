/** The pipelines that take the state of their operators along when a topic grows. `check` and `stop` return why it cannot grow, or null. */
export interface StateMovers {
  readonly groups: readonly string[];
  /** Call it first, while events flow. @param from  the number of partitions that the topic has */
  check(from: number): Promise<string | null>;
  /** Call it once the topic's writes are paused, and the groups have handled all events. They continue once the state has moved. */
  stop(from: number): Promise<string | null>;
  /** Whether none of their operators has an entry. */
  areEmpty(): Promise<boolean>;
  /** For a group that is late. @returns false, with nothing changed, if it has state for which the growth has to wait */
  goOnWithout(group: string): Promise<boolean>;
}
