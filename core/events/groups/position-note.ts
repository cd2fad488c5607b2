/**
 * A position note: how far a pipeline has handled one partition, in the same commit as the state that results from it (E391).
 *
 *     type                     key                        data, as text/plain
 *     threadkeeper.position    p/<partition>/<topic>      [topic id, version, seek, offset, ahead]
 *
 * A note names the version of the offset's znode that it builds on, and counts until that znode is written again. So a seek, a tool's
 * commit and a move replace it without knowing of it. If the znode is older than that, the ensemble has lost writes (E392).
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { headerTextsOf } from '../envelope/kafka-binding.ts';
import { headerBytes, type OwnRecords } from '../records/own-records.ts';
import type { GroupPosition } from './offset-tracker.ts';

const POSITION = 'threadkeeper.position';
/** Stands for the topic's id in the note of a stream, which has the position in all its inputs. */
const INPUTS = 'inputs';

export interface PositionNote extends GroupPosition {
  readonly partition: number;
  readonly version: number;
  readonly seek: number;
}

interface NotedTopic {
  readonly name: string;
  readonly id: string;
}

export function positionEvent(
  topic: NotedTopic,
  { partition, version, seek, offset, ahead }: PositionNote,
): CloudEvent {
  return {
    specversion: '1.0',
    id: `${partition}-${offset}`,
    source: '/positions',
    type: POSITION,
    partitionkey: `p/${partition}/${topic.name}`,
    datacontenttype: 'text/plain',
    data: JSON.stringify([topic.id, version, seek, offset, ahead]),
  };
}

const INPUTS_NOTE = {
  specversion: '1.0',
  source: '/positions',
  type: POSITION,
  id: INPUTS,
  partitionkey: `p/${INPUTS}`,
  datacontenttype: 'text/plain',
} as const;
const INPUTS_TEXTS = headerTextsOf(INPUTS_NOTE, null);
const INPUTS_HEADERS = headerBytes(INPUTS_TEXTS.flat(), INPUTS_TEXTS.length);

export function inputsNote(position: object): OwnRecords {
  const data = JSON.stringify([INPUTS, position]);
  return {
    count: 1,
    writeTo: (writer) => writer.addFixed(INPUTS_NOTE.partitionkey, data, INPUTS_HEADERS),
    events: () => [{ ...INPUTS_NOTE, data }],
  };
}

/** Null for any other event. */
export function readInputsNote(event: CloudEvent): unknown {
  if (!isPositionEvent(event) || typeof event.data !== 'string') return null;
  const [id, position] = JSON.parse(event.data);
  return id === INPUTS ? position : null;
}

export function isPositionEvent({ type }: CloudEvent): boolean {
  return type === POSITION;
}

/** Null for any other event, and for a note of another topic, even one with the same name. */
export function readPositionEvent(topic: NotedTopic, event: CloudEvent): PositionNote | null {
  if (!isPositionEvent(event) || typeof event.data !== 'string') return null;
  const [id, version, seek, offset, ahead] = JSON.parse(event.data);
  const partition = Number(event.partitionkey?.split('/')[1]);
  return id === topic.id ? { partition, version, seek, offset, ahead } : null;
}

/** @param version  of the offset's znode; -1 if it is missing */
export function standingOf(note: PositionNote, version: number): 'replaced' | 'unsaved' | 'lost' {
  if (note.version < version) return 'replaced';
  return note.version === version ? 'unsaved' : 'lost';
}
