/**
 * Run by the build: copies Google's common Protobuf types to where the schema registry reads them. Their package has all of
 * Google's APIs, 76 MB, so it is needed only to build.
 */

import { cpSync } from 'node:fs';

cpSync(
  new URL('google/type', import.meta.resolve('google-proto-files/package.json')),
  new URL('../events/registry/formats/google/type', import.meta.url),
  { recursive: true },
);
