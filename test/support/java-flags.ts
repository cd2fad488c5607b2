/**
 * Flags for Java processes that live for seconds. The optimising compiler and the collector's threads would only cost them time, and so
 * would compiling what runs a few hundred times.
 */
export const SHORT_LIVED: readonly string[] = [
  '-XX:TieredStopAtLevel=1',
  '-XX:CompileThresholdScaling=5',
  '-XX:+UseSerialGC',
  '-XX:-UsePerfData',
];
