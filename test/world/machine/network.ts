/**
 * The network of the simulated computers: `node:net` and `node:http` for each thread, with TCP between computers, and Unix sockets
 * within one. No byte reaches a real socket. As in TCP, a connection keeps its order, and loses bytes only when it ends.
 */

import { EventEmitter } from 'node:events';
import type fs from 'node:fs';
import http from 'node:http';
import { type AddressInfo, isIP, isIPv4, isIPv6 } from 'node:net';
import type { Clock, Computer, Thread } from './contracts.ts';
import { type Packet, Socket, systemError } from './socket.ts';

const LOOPBACK = ['localhost', '127.0.0.1', '::1', '0.0.0.0', '::'];
const FIRST_FREE_PORT = 40_000;
const DELAY_MS = { min: 0.1, max: 8 };
/** After a power cut, peers hear nothing until the computer is back. */
const REBOOT_MS_MAX = 20_000;
const LOSS_CHANCE = 0.15;

/** What is wrong with the TCP connections to a port. */
export interface Trouble {
  /** `silent` holds all packets back. `refused` resets connections. `lossy` resets some in place of a response. */
  readonly kind: 'silent' | 'refused' | 'lossy';
  readonly port: number;
  /** Default: from every computer. */
  readonly from?: Computer | undefined;
}

interface Target {
  readonly path?: string | undefined;
  readonly host?: string | undefined;
  readonly port?: number | string | undefined;
  readonly timeout?: number | undefined;
}

interface Route {
  readonly from: Computer;
  /** 0 for a Unix socket. */
  readonly port: number;
}

interface Binding {
  readonly address: string | AddressInfo;
  release(): void;
}

interface Listener {
  readonly thread: Thread;
  accept(socket: Socket): void;
}

export class Network {
  /** By port: whether a packet to it changes what its server stores. Crashes aim at those. */
  readonly writes = new Map<number, (packet: Buffer) => boolean>();
  readonly #clock: Clock;
  readonly #addresses = new Map<Computer, string>();
  /** By address and port, or address and path. */
  readonly #listeners = new Map<string, Listener>();
  readonly #troubles = new Set<Trouble>();
  /** Deliveries that a silence holds back. */
  readonly #held: (() => void)[] = [];
  #lastPort = FIRST_FREE_PORT;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** From the range that RFC 5737 reserves for examples. */
  addressOf(computer: Computer): string {
    const address = this.#addresses.get(computer) ?? `192.0.2.${this.#addresses.size + 1}`;
    this.#addresses.set(computer, address);
    return address;
  }

  /** @returns a function that ends it */
  disturb(trouble: Trouble): () => void {
    this.#troubles.add(trouble);
    return () => {
      this.#troubles.delete(trouble);
      for (const deliver of this.#held.splice(0)) this.#clock.later(0, deliver);
    };
  }

  /** The thread's `node:net`. */
  netOf(thread: Thread): object {
    const connect = (target: Target | string, onConnect?: () => void): Socket => {
      const socket = this.#connect(thread, typeof target === 'string' ? { path: target } : target);
      return onConnect === undefined ? socket : socket.once('connect', onConnect);
    };
    const createServer = (...args: unknown[]): EventEmitter => {
      const server = new EventEmitter();
      const onConnection = args.at(-1);
      if (typeof onConnection === 'function') server.on('connection', (socket) => onConnection(socket));
      return this.#serve(thread, server);
    };
    return { isIP, isIPv4, isIPv6, Socket, connect, createConnection: connect, createServer };
  }

  /** The thread's `node:http`: Node's own parser and agent, on simulated sockets. */
  httpOf(thread: Thread): object {
    const connect = (target: Target): Socket => this.#connect(thread, target);
    class Agent extends http.Agent {
      override createConnection({
        socketPath,
        host,
        port,
        timeout,
      }: Target & { readonly socketPath?: string }): Socket {
        return connect({ path: socketPath, host, port, timeout });
      }
    }
    const request = (url: URL, options: http.RequestOptions, onResponse?: () => void): http.ClientRequest =>
      http.request(
        url,
        { ...options, agent: options.agent instanceof Agent ? options.agent : new Agent() },
        onResponse,
      );
    const createServer = (...args: Parameters<typeof http.createServer>): EventEmitter => {
      const server = http.createServer(...args);
      // Node.js would track connections with a real timer.
      server.removeAllListeners('listening');
      return this.#serve(thread, server);
    };
    const { ServerResponse, IncomingMessage, STATUS_CODES } = http;
    return { Agent, request, createServer, ServerResponse, IncomingMessage, STATUS_CODES };
  }

  /** Gives a server the methods that would reach the system. */
  #serve(thread: Thread, server: EventEmitter): EventEmitter {
    const sockets = new Set<Socket>();
    let bound: Binding | null = null;
    const closeIfIdle = (): void => {
      if (bound === null && sockets.size === 0) thread.later(0, () => server.emit('close'));
    };
    const accept = (socket: Socket): void => {
      sockets.add(socket);
      socket.once('close', () => {
        sockets.delete(socket);
        closeIfIdle();
      });
      server.emit('connection', socket);
    };
    const listen = (target: Target, onListening?: () => void): EventEmitter => {
      if (onListening !== undefined) server.once('listening', onListening);
      try {
        bound = this.#bind(target, { thread, accept });
        thread.later(0, () => server.emit('listening'));
      } catch (error) {
        thread.later(0, () => server.emit('error', error));
      }
      return server;
    };
    const close = (onClose?: () => void): EventEmitter => {
      if (onClose !== undefined) server.once('close', onClose);
      bound?.release();
      bound = null;
      closeIfIdle();
      return server;
    };
    const closeAllConnections = (): void => {
      for (const socket of sockets) socket.destroy();
    };
    Object.defineProperty(server, 'listening', { get: () => bound !== null });
    const same = (): EventEmitter => server;
    const address = () => bound?.address ?? null;
    return Object.assign(server, { listen, close, closeAllConnections, address, ref: same, unref: same });
  }

  /** A killed process leaves the file of its Unix socket behind. @throws EADDRINUSE, or an error of the file system */
  #bind({ path, host = '0.0.0.0', port: wanted }: Target, listener: Listener): Binding {
    const files = listener.thread.load<typeof fs>('node:fs');
    const port = path === undefined ? Number(wanted) || ++this.#lastPort : 0;
    const key = `${this.addressOf(listener.thread.computer)} ${path ?? port}`;
    const isTaken = path === undefined ? this.#listeners.get(key)?.thread.isAlive : files.existsSync(path);
    if (isTaken) throw systemError('listen', 'EADDRINUSE', key);
    if (path !== undefined) files.writeFileSync(path, '');
    this.#listeners.set(key, listener);
    const release = (): void => {
      if (this.#listeners.get(key) === listener) this.#listeners.delete(key);
      if (path !== undefined) files.rmSync(path, { force: true });
    };
    return { address: path ?? { address: host, family: 'IPv4', port }, release };
  }

  #connect(thread: Thread, { path, host = 'localhost', port: given, timeout = 0 }: Target): Socket {
    const client = new Socket(thread).setTimeout(timeout);
    const own = this.addressOf(thread.computer);
    const address = path !== undefined || LOOPBACK.includes(host) ? own : host;
    const route = { from: thread.computer, port: path === undefined ? Number(given) : 0 };
    const refuse = (code: string): void =>
      void thread.later(0, () => client.destroy(systemError('connect', code, path ?? `${host}:${route.port}`)));
    this.#carry(route, () => {
      if (!thread.isAlive || client.destroyed) return;
      const listener = this.#listeners.get(`${address} ${path ?? route.port}`);
      if (path !== undefined && !thread.load<typeof fs>('node:fs').existsSync(path)) {
        refuse('ENOENT');
      } else if (!listener?.thread.isAlive || this.#has('refused', route)) {
        refuse('ECONNREFUSED');
      } else {
        const server = new Socket(listener.thread);
        const near = path === undefined ? { address: own, port: ++this.#lastPort } : undefined;
        const far = near && { address, port: route.port };
        server.open(this.#wire(route, server, client), far, near);
        const send = this.#wire(route, client, server);
        // The kernel connects also for a frozen process, which notices it later.
        listener.thread.later(0, () => listener.accept(server));
        thread.later(0, () => {
          if (client.destroyed) return send('end');
          client.open(send, near, far);
          client.emit('connect');
        });
      }
    });
    return client;
  }

  /** One direction of a connection. @returns how to send */
  #wire(route: Route, from: Socket, to: Socket): (packet: Packet) => void {
    const packets: Packet[] = [];
    let isBroken = false;
    const hand = (socket: Socket, arrived: readonly Packet[]): void =>
      void socket.thread.later(0, () => {
        for (const packet of arrived) if (!socket.destroyed) socket.receive(packet);
      });
    const deliver = (): void => {
      const arrived = packets.splice(0);
      const isResponse = from.localPort === route.port;
      const isLost = isResponse && this.#has('lossy', route) && this.#clock.chance.chance(LOSS_CHANCE);
      if (isBroken) return;
      isBroken = isLost || this.#has('refused', route);
      if (isBroken) for (const socket of [from, to]) hand(socket, ['reset']);
      else if (!to.destroyed) hand(to, arrived);
      else if (arrived.some(Buffer.isBuffer)) this.#carry(route, () => hand(from, ['reset']));
    };
    const send = (packet: Packet): void => {
      if (packets.push(packet) === 1) this.#carry(route, deliver);
    };
    const forget = from.thread.onEnd((how) => {
      if (how === 'exit') send('end');
      // That also ends a peer that keeps its own side open.
      this.#clock.later(how === 'exit' ? DELAY_MS.max : this.#clock.chance.below(REBOOT_MS_MAX), () => send('reset'));
    });
    from.once('close', forget);
    return (packet) => {
      const { thread, remotePort = 0 } = from;
      if (thread.isAlive && Buffer.isBuffer(packet) && this.writes.get(remotePort)?.(packet))
        thread.computer.beforeStep?.();
      if (thread.isAlive) send(packet);
    };
  }

  /** Runs `arrive` after a delay, and not before a silence has ended. */
  #carry(route: Route, arrive: () => void): void {
    const attempt = (): void => {
      if (this.#has('silent', route)) this.#held.push(attempt);
      else arrive();
    };
    this.#clock.later(DELAY_MS.min + DELAY_MS.max * this.#clock.chance.unit() ** 4, attempt);
  }

  #has(kind: Trouble['kind'], route: Route): boolean {
    for (const { kind: own, port, from = route.from } of this.#troubles)
      if (own === kind && port === route.port && from === route.from) return true;
    return false;
  }
}
