/** Lets the log name the user's code that a start or a reload waits for. It sets no limit, because a slow start may still succeed. */

import { backgroundTimer } from './log-throttle.ts';

const EVERY_SECONDS = 10;

/** Settles like `work`, and calls `report` every ten seconds until then. An abandoned start does not keep the process alive. */
export async function reportingWait<Result>(
  work: Result | Promise<Result>,
  report: (seconds: number) => void,
  startTimer = backgroundTimer,
): Promise<Result> {
  let seconds = 0;
  const onTime = (): void => {
    seconds += EVERY_SECONDS;
    cancel = startTimer(EVERY_SECONDS * 1000, onTime);
    report(seconds);
  };
  let cancel = startTimer(EVERY_SECONDS * 1000, onTime);
  try {
    return await work;
  } finally {
    cancel();
  }
}

export function reportingImport<Result>(
  module: string,
  loading: Promise<Result>,
  warn: (text: string) => void,
): Promise<Result> {
  return reportingWait(loading, (seconds) =>
    warn(
      `still waiting for module ${module} to load after ${seconds} s: look for a top-level await in it or in its imports`,
    ),
  );
}
