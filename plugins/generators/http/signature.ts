/** Checks the HMAC with which a sender signs the bytes of its body, as GitHub, Shopify and many others do. */

import { createHmac, timingSafeEqual } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { checked, type Field, object, oneOf, secret, text } from 'threadkeeper/plugin';
import { Refusal } from './refusal.ts';

export interface SignatureRules {
  readonly secret: string;
  readonly header: string;
  readonly algorithm: string;
}

export function headerName(): Field<string> {
  return checked(text(), (name) => (/^[a-z][\w.-]*$/i.test(name) ? null : 'the name of an HTTP header'));
}

export function signatureRules(): Field<SignatureRules> {
  return object({
    secret: secret(text()),
    header: headerName(),
    algorithm: oneOf(['sha256', 'sha1', 'sha512'], 'sha256'),
  });
}

/** The header holds hex or base64, with or without a label such as `sha256=`. Senders that rotate keys list several. @throws Refusal */
export function checkSignature(rules: SignatureRules, headers: IncomingHttpHeaders, body: Buffer): void {
  const sent = headers[rules.header.toLowerCase()];
  if (sent === undefined) throw new Refusal(401, `expected a signature in the header ${rules.header}`);
  const expected = createHmac(rules.algorithm, rules.secret).update(body).digest();
  const isRight = (signature: string): boolean =>
    (['hex', 'base64'] as const).some((encoding) => {
      const bytes = Buffer.from(signature.replace(/^[\w-]+=(?=[^=])/, ''), encoding);
      return bytes.length === expected.length && timingSafeEqual(bytes, expected);
    });
  const signatures = String(sent).split(/[, ]+/);
  if (!signatures.some(isRight)) throw new Refusal(401, `the signature in ${rules.header} does not match the body`);
}
