/** Two machines, `a` and `b`, whose banks back up to SeaweedFS through a proxy that makes faults. Each test gets a new backup. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { Bank } from '../kills/bank.ts';
import { type FaultyStore, startFaultyStore } from '../support/faulty-store.ts';
import { assert, type Suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { BUCKET, CREDENTIALS, type Seaweed, startSeaweed } from './seaweedfs.ts';

export class BankSite {
  readonly directory = makeTemporaryDirectory('continuous-backup');
  declare seaweed: Seaweed;
  declare store: FaultyStore;
  to = '';
  readonly #banks: Bank[] = [];

  constructor(t: Suite) {
    t.before(async () => {
      this.seaweed = await startSeaweed();
      this.store = await startFaultyStore(this.seaweed.port);
    });
    t.before.each(() => {
      this.to = `s3://${BUCKET}/shop & co/${Date.now()}`;
      this.store.faultOf = () => null;
    });
    t.after.each(() => this.#clear());
    t.after(async () => {
      await this.store?.close();
      await this.seaweed?.stop();
      this.directory.remove();
    });
  }

  startBank(machine: string, backup: object = {}, { replicas = 1, env = {} } = {}): Bank {
    const settings = { to: this.to, endpoint: this.store.endpoint, everyMs: 100, leaseMs: 1000, ...backup };
    const bank = new Bank({ replicas, dataDir: join(this.directory.path, machine), backup: settings }, env);
    this.#banks.push(bank);
    return bank;
  }

  loseDisk(machine: string): void {
    rmSync(join(this.directory.path, machine), { recursive: true, force: true });
  }

  async #clear(): Promise<void> {
    this.seaweed.thaw();
    for (const bank of this.#banks.splice(0)) {
      await bank.kill9();
      assert.not.match(bank.stdout + bank.stderr, CREDENTIALS.AWS_SECRET_ACCESS_KEY);
    }
    for (const machine of ['a', 'b']) this.loseDisk(machine);
  }
}
