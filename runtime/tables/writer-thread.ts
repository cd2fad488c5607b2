/** The thread that writes the tables. It decodes the log's batches, so the host's thread only passes bytes on. */

import { type MessagePort, workerData } from 'node:worker_threads';
import { exposeControl } from '../kit/bus/control.ts';
import { TableWriter } from './writer.ts';

const { file, port }: { readonly file: string; readonly port: MessagePort } = workerData;
exposeControl(new TableWriter(file), port);
