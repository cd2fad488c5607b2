/**
 * ServiceDiscovery: registers and finds instances of services. Layout and JSON are the same as in Curator's x-discovery,
 * so that programs of both find each other. Layout: `<base>/<service>/<instance id>`, ephemeral unless the instance says
 * otherwise. The text of a znode is described in core/client/recipes/service-instance.ts; znodes with other texts are
 * ignored.
 */

import { formatInstance, parseInstance, type ServiceInstance } from '../../../core/client/recipes/service-instance.ts';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { wallMs } from '../../kit/clock.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { type AclOptions, createMissing } from './parents.ts';
import { removeZnode } from './pending-work.ts';
import { persist } from './persist.ts';
import { makeGuid } from './protected-create.ts';
import { type ProviderOptions, ServiceProvider } from './service-provider.ts';
import type { WaitOptions } from './wakeup.ts';
import { ZnodeWatch } from './znode-watch.ts';

/** The description of an instance; missing fields get defaults. */
export interface InstanceDescription
  extends Partial<Omit<ServiceInstance, 'name' | 'address'>>,
    Pick<ServiceInstance, 'name' | 'address'> {}

/** The options of service discovery. */
export type DiscoveryOptions = AclOptions;

/** An instance that this program has registered. */
export interface Registration {
  readonly instance: ServiceInstance;
  /** Updates the instance, for example its payload, address or `enabled` flag. */
  update(changes: Partial<Omit<ServiceInstance, 'name' | 'id' | 'serviceType'>>): Promise<void>;
  /** Unregisters the instance. Idempotent. */
  unregister(): Promise<void>;
}

/**
 * Registers and finds service instances. Compatible with Curator's x-discovery.
 *
 *     const discovery = new ServiceDiscovery(client, '/services');
 *     const registration = await discovery.register({ name: 'search', address: '10.0.0.5', port: 8080 });
 *     const provider = discovery.provider('search', { strategy: 'roundRobin' });
 *     await provider.start();
 *     console.log(provider.next()?.address);
 *
 * An instance lives as long as the client's session, so a new client has to register it again.
 */
export class ServiceDiscovery {
  readonly basePath: string;
  readonly #client: Client;
  readonly #acl: readonly Acl[] | undefined;
  readonly #registrations = new Set<Registered>();

  constructor(client: Client, basePath: string, options: DiscoveryOptions = {}) {
    checkOptionNames('ServiceDiscovery', options, ['acl']);
    const { acl } = options;
    this.basePath = basePath;
    this.#client = client;
    this.#acl = acl;
  }

  /**
   * Registers an instance, and resolves once others can see it. It replaces an existing znode with the same name, such
   * as one from an earlier session. If another client deletes the znode, it is recreated.
   * @throws EnsembleError SESSION_EXPIRED, NO_AUTH, BAD_ARGUMENTS for a name or id with slashes
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * const registration = await discovery.register({ name: 'search', address: '10.0.0.5', port: 8080 });
   * await registration.update({ port: 8081 });
   * registration.instance.port; // → 8081
   * await registration.unregister();
   */
  async register(description: InstanceDescription): Promise<Registration> {
    const instance = completed(description, this.#client);
    const path = childOf(childOf(this.basePath, instance.name), instance.id);
    const registered = new Registered(this.#client, { path, instance, acl: this.#acl });
    this.#registrations.add(registered);
    await registered.register();
    return registered;
  }

  /**
   * The sorted names of all services that have an instance, or had one recently.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * await discovery.queryForNames(); // → ['search']
   * await discovery.close();
   */
  async queryForNames(options: WaitOptions = {}): Promise<readonly string[]> {
    checkOptionNames('queryForNames', options, ['signal']);
    return await this.#children(this.basePath, options);
  }

  /**
   * All instances of a service, sorted by id, including disabled ones.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const [instance] = await discovery.queryForInstances('search');
   * `${instance.address}:${instance.port}`; // → '10.0.0.5:8080'
   * await discovery.close();
   */
  async queryForInstances(name: string, options: WaitOptions = {}): Promise<readonly ServiceInstance[]> {
    checkOptionNames('queryForInstances', options, ['signal']);
    const { signal } = options;
    const parent = childOf(this.basePath, name);
    const ids = await this.#children(parent, { signal });
    const found = await Promise.all(ids.map((id) => this.#read(childOf(parent, id), signal)));
    return found.filter((instance) => instance !== null);
  }

  /**
   * Creates a provider, which chooses among the instances of a service. Start it before use, and close it afterwards.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search', { strategy: 'random' });
   * await provider.start();
   * provider.next().id; // → 'one'
   * await provider.close();
   * await discovery.close();
   */
  provider(name: string, options: ProviderOptions = {}): ServiceProvider {
    checkOptionNames('provider', options, ['strategy', 'failuresMax', 'failureWindowMs']);
    return new ServiceProvider(this.#client, childOf(this.basePath, name), options);
  }

  /**
   * Unregisters all instances that this object registered. Idempotent.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * await discovery.close();
   * await discovery.queryForInstances('search'); // → []
   */
  async close(): Promise<void> {
    await Promise.all([...this.#registrations].map((registration) => registration.unregister()));
    this.#registrations.clear();
  }

  async #children(path: string, { signal }: WaitOptions): Promise<readonly string[]> {
    const found = await unlessAbsent(persist(this.#client, () => this.#client.getChildren(path, { signal }), signal));
    return found?.children.toSorted() ?? [];
  }

  async #read(path: string, signal: AbortSignal | undefined): Promise<ServiceInstance | null> {
    const found = await unlessAbsent(persist(this.#client, () => this.#client.getData(path, { signal }), signal));
    return found === null ? null : parseInstance(found.data?.toString('utf8') ?? '');
  }
}

const INSTANCE = [
  ...['name', 'id', 'address', 'port', 'sslPort', 'payload'],
  ...['registrationTimeUTC', 'serviceType', 'uriSpec', 'enabled'],
];

function completed(description: InstanceDescription, client: Client): ServiceInstance {
  checkOptionNames('register', description, INSTANCE);
  return {
    id: makeGuid(client.clock),
    port: null,
    sslPort: null,
    payload: null,
    registrationTimeUTC: wallMs(),
    serviceType: 'DYNAMIC',
    uriSpec: null,
    enabled: true,
    ...description,
  };
}

interface RegisteredParts {
  readonly path: string;
  readonly instance: ServiceInstance;
  readonly acl: readonly Acl[] | undefined;
}

class Registered implements Registration {
  instance: ServiceInstance;
  readonly #client: Client;
  readonly #path: string;
  readonly #acl: readonly Acl[] | undefined;
  #watch: ZnodeWatch | null = null;
  #making: Promise<void> = Promise.resolve();
  #isOver = false;
  #unregistering: Promise<void> | null = null;

  constructor(client: Client, { path, instance, acl }: RegisteredParts) {
    this.#client = client;
    this.#path = path;
    this.#acl = acl;
    this.instance = instance;
  }

  register(): Promise<void> {
    return this.#make('replace');
  }

  async update(changes: Partial<ServiceInstance>): Promise<void> {
    checkOptionNames('update', changes, INSTANCE);
    const { name, id, serviceType } = this.instance;
    this.instance = { ...this.instance, ...changes, name, id, serviceType };
    await persist(this.#client, () => this.#client.setData(this.#path, formatInstance(this.instance)));
  }

  unregister(): Promise<void> {
    this.#isOver = true;
    // A pending creation must finish before the znode can be removed.
    this.#unregistering ??= this.#making
      .catch(() => undefined)
      .then(() => {
        this.#watch?.stop();
        return removeZnode(this.#client, this.#path);
      });
    return this.#unregistering;
  }

  #make(onOther: 'replace' | 'yield'): Promise<void> {
    this.#making = this.#create(onOther).then(() => this.#follow());
    return this.#making;
  }

  /** The existing znode may be ours after a lost answer, that of an earlier session that will expire, or another client's. */
  async #create(onOther: 'replace' | 'yield'): Promise<void> {
    const mode = this.instance.serviceType === 'DYNAMIC' ? 'ephemeral' : 'persistent';
    const data = (): string => formatInstance(this.instance);
    while (!(await createMissing(this.#client, this.#path, { data, mode, acl: this.#acl }))) {
      if (onOther === 'yield') return;
      await removeZnode(this.#client, this.#path);
    }
  }

  async #follow(): Promise<void> {
    const watch = new ZnodeWatch(this.#client, this.#path);
    this.#watch = watch;
    // Now only the end of the session can make this fail, and the client reports that.
    watch.onGone = () => {
      // It was removed or replaced. Do not replace a replacement: two programs with the same id would do so forever.
      if (!this.#isOver) this.#make('yield').catch(() => undefined);
    };
    await watch.start();
  }
}
