/** Stands for your image library and your storage. */

import { access } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';

export async function resize(file: string, width: number, signal: AbortSignal): Promise<string> {
  await access(file);
  await pause(200, undefined, { signal });
  return `${file}.${width}.webp`;
}

export function emptyTrash(): void {
  console.log('the trash is empty');
}
