/** The main thread's runtime: a guest that never takes over. Where a process would start or stop a runtime, it starts or stops the thread. */

import { raceAbort, untilAborted } from '../../../kit/race-abort.ts';
import { JoinedRuntime } from '../join/joined-runtime.ts';
import { type SupervisedApp, Supervisor } from './supervisor.ts';

export class ThreadGuest extends JoinedRuntime {
  readonly thread: Supervisor;

  constructor(app: SupervisedApp) {
    super(app.succession);
    this.thread = new Supervisor(app);
    this.link.outlivesOwner = true;
  }

  override async join(signal?: AbortSignal, standby?: AbortSignal): Promise<this> {
    try {
      if (standby !== undefined) void untilAborted(standby).then(() => this.thread.standBy());
      await raceAbort(this.thread.start(), signal);
      return this;
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  override async restart(): Promise<void> {
    await this.thread.stop();
    await this.thread.start();
  }

  override async rest(): Promise<boolean> {
    await Promise.allSettled([this.closeConsumers(), this.coordination.interrupt()]);
    return await this.stopRuntime();
  }

  override rejoin(): void {
    this.thread.resume();
  }

  protected override get servesCalls(): boolean {
    return this.thread.isUp;
  }

  /** The sessions go first, because only a running thread can close them. Handlers have their own. */
  protected override async stopRuntime(): Promise<boolean> {
    const hasUnlocked = await this.coordination.endSessions().catch(() => false);
    return (await this.thread.stop()) && hasUnlocked;
  }
}
