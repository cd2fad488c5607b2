/** TCP ports that delay a server's responses, and count the round trips that follow each other on all of them together. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export class SlowLink {
  delayMs = 0;
  /** The longest chain so far. A request counts as following every response that was passed on before it. */
  serialTrips = 0;
  /** A request with this text reaches the server, but its connection is cut in place of the response. That sets it to null. */
  losing: string | null = null;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();

  /** @param port  0 for any free one @returns the port that leads to the target */
  async open(targetPort: number, port = 0): Promise<number> {
    const server = createServer({ noDelay: true }, (client) => this.#join(client, targetPort));
    this.#servers.push(server.listen(port, '127.0.0.1'));
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(this.#servers.map((server) => once(server.close(), 'close')));
  }

  #join(client: Socket, port: number): void {
    const upstream = connect({ port, host: '127.0.0.1', noDelay: true });
    let trip = 0;
    let isLosing = false;
    let passed = Promise.resolve();
    client.on('data', (chunk) => {
      trip = this.serialTrips + 1;
      if (this.losing !== null && chunk.includes(this.losing)) [isLosing, this.losing] = [true, null];
      upstream.write(chunk);
    });
    upstream.on('data', (chunk) => {
      if (isLosing) return void client.destroy();
      const answered = trip;
      const due = new Promise((resolve) => setTimeout(resolve, this.delayMs));
      passed = Promise.all([passed, due]).then(() => {
        this.serialTrips = Math.max(this.serialTrips, answered);
        client.write(chunk);
      });
    });
    for (const [socket, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      this.#sockets.add(socket);
      socket.on('error', () => {}); // its `close` follows
      socket.on('close', () => other.destroy());
    }
  }
}
