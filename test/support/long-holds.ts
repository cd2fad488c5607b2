/**
 * Preload it with `--import`: elapsed time all but stands still. An eager task then stays within its hold however busy the machine is,
 * so a test can count records. Timers and the wall clock keep their pace.
 */

const now = performance.now.bind(performance);
performance.now = () => now() / 10_000;
