/** Flags for Java processes that live for seconds: the optimising compiler and the collector's threads would only cost them time. */
export const SHORT_LIVED: readonly string[] = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
