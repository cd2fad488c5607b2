/** How the checks of a plugin cause an outage of its broker. */

/** Stops and starts the broker of your test. The checks that use it must not run at the same time as others. */
export interface BrokerControl {
  /** Resolves once the broker no longer responds. */
  stop(): unknown;
  /** Resolves once the broker responds again, at the same address and with the data that it had. */
  start(): unknown;
}

/** Runs `act` while the broker is down. The broker runs again afterwards, also if `act` fails. */
export async function duringOutage<Result>(broker: BrokerControl, act: () => Promise<Result>): Promise<Result> {
  await broker.stop();
  try {
    return await act();
  } finally {
    await broker.start();
  }
}
