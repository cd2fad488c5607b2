/**
 * The servers that an app may need, each on its own computer: a broker in place of Apache Kafka, and an ensemble in place of Apache
 * ZooKeeper. Both are Threadkeeper's own ports, so the app reaches them with the real `kafka` propagator and the real client.
 */

import { askPage, PAGE_OPTIONS } from '../app/page.ts';
import type { Library, World } from '../contracts.ts';
import type { Computer, Thread } from '../machine/contracts.ts';

type Ground = Omit<World, 'site' | 'auditor'>;

export const PORTS = { broker: 9092, ensemble: 2181 } as const;
export type BackendName = keyof typeof PORTS;

const SETTINGS = {
  broker: { clientPort: null, kafkaPort: PORTS.broker, kafkaAutoCreate: false, kafkaInitialRebalanceDelayMs: 0 },
  ensemble: { clientPort: PORTS.ensemble },
} as const satisfies Record<BackendName, object>;

const [PRODUCE, END_TXN, MULTI] = [0, 26, 14];
/** The steps of a commit. Kafka's API key follows the length, and ZooKeeper's opcode follows the xid. */
const IS_WRITE = {
  broker: (packet) => packet.length > 8 && [PRODUCE, END_TXN].includes(packet.readInt16BE(4)),
  ensemble: (packet) => packet.length > 12 && packet.readInt32BE(8) === MULTI,
} satisfies Record<BackendName, (packet: Buffer) => boolean>;

/** An idle server with the usual heartbeats would take most of a seed's time. */
const HEARTBEAT = { heartbeatMs: 1000, heartbeatTimeoutMs: 10_000 };

export class Backend {
  /** `host:port` */
  readonly address: string;
  readonly #name: BackendName;
  readonly #world: Ground;
  readonly #computer: Computer;
  /** Null while it is down, or starts. */
  #thread: Thread | null = null;
  #page: ((request: Request) => Promise<Response>) | null = null;

  constructor(name: BackendName, world: Ground) {
    this.#name = name;
    this.#world = world;
    this.#computer = world.computer(name);
    this.#computer.isDrowsy = true;
    world.network.writes.set(PORTS[name], IS_WRITE[name]);
    this.address = `${world.network.addressOf(this.#computer)}:${PORTS[name]}`;
  }

  async start(): Promise<void> {
    const log = (level: string, text: string): void => this.#world.note(`${this.#name} ${level}: ${text}`);
    const thread = this.#computer.spawn({ print: (text) => log('prints', text) });
    const host = this.#world.network.addressOf(this.#computer);
    const ensemble = { replicas: 1, dataDir: 'data', host, ...HEARTBEAT, ...SETTINGS[this.#name] };
    const { start, defineApp } = thread.load<Library['threadkeeper']>('runtime/app/index.js');
    // Only an app has a page, on which the auditor of streams reads topics. An app would close the ensemble's znodes to others.
    const hasPage = this.#name === 'broker' && this.#world.mix.streams !== undefined;
    const app = hasPage ? defineApp({ config: { ensemble }, signals: false, log }) : undefined;
    await (app?.start() ?? start({ config: { ensemble }, log }));
    this.#page = app?.page(PAGE_OPTIONS) ?? null;
    this.#thread = thread;
  }

  ask(name: string, params: object): Promise<unknown> {
    const [thread, page] = [this.#thread, this.#page];
    if (thread === null || page === null) throw new Error(`the ${this.#name} has no page`);
    return new Promise((resolve) => thread.later(0, () => resolve(askPage(page, name, params))));
  }

  /** Resolves once it serves again. Does nothing if it is down already. */
  async crash(how: 'kill' | 'power', downMs: number): Promise<void> {
    const thread = this.#thread;
    if (thread === null) return;
    this.#thread = null;
    if (how === 'kill') thread.kill();
    else this.#computer.cutPower();
    await this.#world.clock.sleep(downMs);
    await this.start();
  }
}

const started = new WeakMap<World['network'], Partial<Record<BackendName, Promise<Backend>>>>();

/** Starts it on first use. */
export function backendOf(world: Ground, name: BackendName): Promise<Backend> {
  const backends = started.get(world.network) ?? {};
  started.set(world.network, backends);
  if (backends[name] !== undefined) return backends[name];
  const backend = new Backend(name, world);
  backends[name] = backend.start().then(() => backend);
  return backends[name];
}

/** Undefined if this world has not needed it so far. */
export function findBackend(world: Ground, name: BackendName): Promise<Backend> | undefined {
  return started.get(world.network)?.[name];
}
