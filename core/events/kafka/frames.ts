/**
 * Whole frames of Kafka's protocol, without the length in front: a header, then a message.
 *
 * Headers (RequestHeader, ResponseHeader, ApiKeys): requests begin with key, version, correlation id and client id, responses with the
 * correlation id. In flexible versions of an API, tagged fields follow in both, except in answers to ApiVersions, so that a client
 * of any age can read them (KIP-511).
 */
import type { Api } from './api.ts';
import { apiNameOf, apis } from './apis.ts';
import { KafkaErrorCode } from './error-code.ts';
import type { Fields, ReadOf, WrittenOf } from './field.ts';
import { FrameReader, REQUEST_ELEMENTS_MAX } from './frame-reader.ts';
import { FrameWriter, stringSize } from './frame-writer.ts';
import { apiVersions } from './messages/connection.ts';

const writer = new FrameWriter();

export interface RequestHeader {
  readonly key: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string;
  /** Where the message begins. */
  readonly bodyAt: number;
}

/**
 * Decodes the header of any frame, even for an unknown API or version.
 * @throws KafkaFormatError if the frame is too short
 */
export function decodeRequestHeader(bytes: Buffer, start: number, end: number): RequestHeader {
  const input = new FrameReader(bytes, start, end);
  const key = input.int16();
  const version = input.int16();
  const correlationId = input.int32();
  const clientIdSize = input.int16();
  const clientId = clientIdSize < 0 ? '' : input.string(clientIdSize);
  const name = apiNameOf(key);
  if (name !== null && version >= apis[name].flexibleSince) input.skipTagged();
  return { key, version, correlationId, clientId, bodyAt: input.position };
}

type OwnHeader = Pick<RequestHeader, 'version' | 'correlationId' | 'clientId'>;

export function encodeRequest<Request extends Fields>(
  api: Api<Request>,
  header: OwnHeader,
  body: WrittenOf<Request>,
): Buffer {
  return writeRequest(api, header, body).finish();
}

/** Like `encodeRequest`, but in parts, so record batches are not copied. */
export function encodeRequestParts<Request extends Fields>(
  api: Api<Request>,
  header: OwnHeader,
  body: WrittenOf<Request>,
): readonly Buffer[] {
  return writeRequest(api, header, body).finishParts();
}

function writeRequest<Request extends Fields>(
  { key, flexibleSince, request }: Api<Request>,
  { version, correlationId, clientId }: OwnHeader,
  body: WrittenOf<Request>,
): FrameWriter {
  const output = writer.reset();
  output.int16(key);
  output.int16(version);
  output.int32(correlationId);
  const clientIdSize = stringSize(clientId);
  output.int16(clientIdSize);
  output.string(clientId, clientIdSize);
  if (version >= flexibleSince) output.varint(0);
  request.write(output, version, body);
  return output;
}

/** @throws KafkaFormatError, as for a version that does not exist. Bytes after the message are ignored, as Kafka does. */
export function decodeRequest<Request extends Fields>(
  { request }: Api<Request>,
  version: number,
  bytes: Buffer,
  bodyAt: number,
  end: number,
): ReadOf<Request> {
  return request.read(new FrameReader(bytes, bodyAt, end, REQUEST_ELEMENTS_MAX), version);
}

/** The elements of all arrays of a request. @throws as `decodeRequest` */
export function countElements({ request }: Api, version: number, bytes: Buffer, bodyAt: number, end: number): number {
  const input = new FrameReader(bytes, bodyAt, end, REQUEST_ELEMENTS_MAX);
  request.read(input, version);
  return REQUEST_ELEMENTS_MAX - input.elementsLeft;
}

export function encodeResponse<Response extends Fields>(
  api: Api<Fields, Response>,
  header: Pick<RequestHeader, 'version' | 'correlationId'>,
  body: WrittenOf<Response>,
): Buffer {
  return writeResponse(api, header, body).finish();
}

/** Like `encodeResponse`, but in parts, so record batches are not copied. */
export function encodeResponseParts<Response extends Fields>(
  api: Api<Fields, Response>,
  header: Pick<RequestHeader, 'version' | 'correlationId'>,
  body: WrittenOf<Response>,
): readonly Buffer[] {
  return writeResponse(api, header, body).finishParts();
}

function writeResponse<Response extends Fields>(
  api: Api<Fields, Response>,
  { version, correlationId }: Pick<RequestHeader, 'version' | 'correlationId'>,
  body: WrittenOf<Response>,
): FrameWriter {
  const output = writer.reset();
  output.int32(correlationId);
  if (hasTaggedHeader(api, version)) output.varint(0);
  api.response.write(output, version, body);
  return output;
}

/** @param version  that of the request */
export function decodeResponse<Response extends Fields>(
  api: Api<Fields, Response>,
  version: number,
  bytes: Buffer,
  start: number,
  end: number = bytes.length,
): { correlationId: number; body: ReadOf<Response> } {
  const input = new FrameReader(bytes, start, end);
  const correlationId = input.int32();
  if (hasTaggedHeader(api, version)) input.skipTagged();
  return { correlationId, body: api.response.read(input, isRefusedVersion(api, input) ? 0 : version) };
}

function hasTaggedHeader({ key, flexibleSince }: Api, version: number): boolean {
  return version >= flexibleSince && key !== apiVersions.key;
}

/** A server that does not know our version of ApiVersions says so in version 0 (KIP-511). The error code comes first in all. */
function isRefusedVersion({ key }: Api, input: FrameReader): boolean {
  if (key !== apiVersions.key) return false;
  const errorCode = input.int16();
  input.position -= 2;
  return errorCode === KafkaErrorCode.unsupportedVersion;
}
