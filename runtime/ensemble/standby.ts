/** The entry to the replicas' threads before they have a configuration. A start loads it first, so it imports next to nothing. */

export { StandbyThreads } from './replica/standby-threads.ts';
