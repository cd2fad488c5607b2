/** What type-comparison.ts asks about a single type. */

import { isParameterDeclaration } from 'typescript/ast/is';
import {
  type Checker,
  type Symbol as Member,
  type NodeHandle,
  type Signature,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
} from 'typescript/sync';

/** Null for a literal type, which the compiler calls `__type` or the like. */
export function nameOf(symbol: Member | undefined): string | null {
  return symbol === undefined || symbol.name.startsWith('__') ? null : symbol.name;
}

export const isOptional = (member: Member): boolean => (member.flags & SymbolFlags.Optional) !== 0;
const isPrivate = (member: Member): boolean => member.name.endsWith('#private');

export function isFromLibrary(declaration: NodeHandle | undefined): boolean {
  return declaration?.path.includes('/node_modules/') ?? false;
}

/** Whether its doc comment has the tag that also keeps it out of the API reference. */
export function isInternal(declaration: NodeHandle | undefined): boolean {
  const node = isFromLibrary(declaration) ? undefined : declaration?.resolve();
  return node?.getSourceFile().text.slice(node.pos, node.getStart()).includes('@internal') ?? false;
}

export function isObject(type: Type): boolean {
  if (!type.isIntersectionType()) return type.isObjectType();
  const parts = type.getTypes();
  return parts.some(isObject) && !parts.some(isPlain);
}

/** Whether the compiler cannot work it out before it has the type arguments. */
export function isDeferred(type: Type): boolean {
  if (type.isIntersectionType()) return type.getTypes().some(isDeferred);
  return (type.flags & TypeFlags.InstantiableNonPrimitive) !== 0;
}

/** Whether it has no members, and does not depend on a type parameter. */
export function isPlain(type: Type): boolean {
  return type.isIntrinsicType() || type.isLiteralType() || type.isTemplateLiteralType();
}

/** The parts of a deferred or branded type. */
export function operandsOf(type: Type): readonly Type[] {
  if (type.isConditionalType()) return [type.getCheckType(), type.getTrueType(), type.getFalseType()];
  if (type.isIndexedAccessType()) return [type.getObjectType(), type.getIndexType()];
  if (type.isIndexType()) return [type.getTarget()];
  if (type.isSubstitutionType()) return [type.getBaseType()];
  if (type.isIntersectionType()) return type.getTypes();
  return [];
}

/** Each question to the compiler is a round trip to its process. */
function remembered<Key extends object, Value>(ask: (checker: Checker, key: Key) => Value): typeof ask {
  const known = new WeakMap<Key, Value>();
  return (checker, key) => {
    const value = known.get(key) ?? ask(checker, key);
    known.set(key, value);
    return value;
  };
}

export const typeOf = remembered((checker, member: Member) => checker.getTypeOfSymbol(member));
export const alternativesOf = remembered((_, type: Type) => (type.isUnionType() ? type.getTypes() : [type]));
const allMembersOf = remembered((checker, type: Type) => checker.getPropertiesOfType(type));

/** By name. A key that is a symbol loses its number, which differs between the builds. */
export function membersOf(checker: Checker, type: Type): Map<string, Member> {
  const members = allMembersOf(checker, type).filter((each) => !isPrivate(each) && each.name !== 'prototype');
  return new Map(members.map((member) => [member.name.replace(/@\d+$/, ''), member]));
}

/** No program can write its own instance of such a class. */
export function hasPrivateMembers(checker: Checker, type: Type): boolean {
  return allMembersOf(checker, type).some(isPrivate);
}

export function requiredParameters(signature: Signature): number {
  return signature.getParameters().filter(({ valueDeclaration }) => {
    const node = valueDeclaration?.resolve();
    return node !== undefined && isParameterDeclaration(node) && !node.questionToken && !node.dotDotDotToken;
  }).length;
}

/** Words by which `closest` recognizes an alternative of a union. */
export const traitsOfType = remembered((checker, type: Type): string[] => {
  const traits = [`kind ${type.flags}`, checker.typeToString(type)];
  if (!isObject(type)) return traits;
  if (checker.getSignaturesOfType(type, SignatureKind.Call).length > 0) traits.push('()');
  for (const [name, member] of membersOf(checker, type)) {
    const value = typeOf(checker, member);
    traits.push(name);
    if (value !== undefined && value.flags & TypeFlags.Unit) traits.push(`${name}: ${checker.typeToString(value)}`);
  }
  return traits;
});

/** Words by which `closest` recognizes an overload. The type of the first parameter counts twice. */
export const traitsOfSignature = remembered((checker, signature: Signature): string[] => {
  return signature.getParameters().flatMap((parameter, at) => {
    const type = typeOf(checker, parameter);
    const text = `${at}: ${type && checker.typeToString(type)}`;
    return at === 0 ? [parameter.name, text, text] : [parameter.name, text];
  });
});

/** The candidate that shares the most traits with `wanted`. Of equals, the one with the fewest others. */
export function closest<Item>(
  wanted: Item,
  candidates: readonly Item[],
  traitsOf: (item: Item) => readonly string[],
): Item | undefined {
  if (candidates.length < 2) return candidates[0];
  const traits = new Set(traitsOf(wanted));
  const scores = candidates.map((item) => {
    const own = traitsOf(item);
    return { item, shared: own.filter((trait) => traits.has(trait)).length, all: own.length };
  });
  return scores.sort((a, b) => b.shared - a.shared || a.all - b.all)[0]?.item;
}
