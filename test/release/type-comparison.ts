/**
 * Walks an old type and its successor side by side, and lists what would break a program.
 *
 * Assigning one to the other is not enough. The compiler accepts a narrower parameter of a method and a lost optional member, refuses
 * every class with private members, and names only the first difference. So it gets that question only for the leaves.
 *
 * A type that is rewritten to depend on type parameters in another way has no parts to pair. Compiling the old examples checks those.
 */

import {
  type Checker,
  type Symbol as Member,
  type Signature,
  SignatureKind,
  type Type,
  TypeFlags,
} from 'typescript/sync';
import {
  alternativesOf,
  closest,
  hasPrivateMembers,
  isDeferred,
  isFromLibrary,
  isInternal,
  isObject,
  isOptional,
  isPlain,
  membersOf,
  nameOf,
  operandsOf,
  requiredParameters,
  traitsOfSignature,
  traitsOfType,
  typeOf,
} from './type-shapes.ts';

/** What a program does with a value: it passes it to us, gets it from us, or writes a fake of it for a test. */
type Use = 'input' | 'output' | 'fake';

interface Place {
  readonly use: Use;
  /** From the nearest named type, as in `Runs.start(options)`. */
  readonly path: string;
}

const MISMATCH = { input: 'a narrower input', output: 'a wider output', fake: null } as const;
const USE_OF_PARAMETERS = { input: 'output', output: 'input', fake: null } as const;
/** A program only hands these back to us, as in `runsOf(app)`. So their methods may accept more than before. */
const HANDED_BACK = ['RuntimeOperations', 'RunsRuntime'];
/** Classes with private members that tests fake all the same, as `Pick<Runs, keyof Runs>`. Other such classes may gain members. */
const FAKED_CLASSES = ['Runs'];

export class TypeComparison {
  readonly breaks = new Set<string>();
  readonly #checker: Checker;
  readonly #compared = new Set<string>();
  /** The old types that some value takes or returns. */
  readonly #reached = new Set<Type | Member>();

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  addValue(old: Member, now: Member): void {
    this.#compareValues(old, now, { use: 'output', path: old.name });
  }

  /** If no value has shown how programs use this type, it is both an input and an output. */
  addType(old: Member, now: Member): void {
    const oldType = this.#checker.getDeclaredTypeOfSymbol(old);
    const newType = this.#checker.getDeclaredTypeOfSymbol(now);
    const uses: Use[] = this.#reached.has(oldType) || this.#reached.has(old) ? ['fake'] : ['input', 'output'];
    for (const use of uses) this.#compare(oldType, newType, { use, path: old.name });
  }

  #report({ use, path }: Place, what: string | null = MISMATCH[use]): void {
    if (what !== null) this.breaks.add(`${path}: ${what}`);
  }

  #compareValues(old: Member, now: Member, place: Place): void {
    this.#compare(typeOf(this.#checker, old), typeOf(this.#checker, now), place);
  }

  #compareLists(olds: readonly Type[], nows: readonly Type[], place: Place): void {
    for (const [at, old] of olds.entries()) this.#compare(old, nows[at], place);
  }

  /** Each alternative of the given type needs a counterpart in the type that takes it. */
  #compare(old: Type | undefined, now: Type | undefined, place: Place): void {
    if (old === undefined || old === now) return;
    if (now === undefined || now.isErrorType()) return this.#report(place);
    if (place.use !== 'fake') this.#reached.add(old.getAliasSymbol() ?? old);
    const isOutput = place.use === 'output';
    const [given, taken] = isOutput ? [now, old] : [old, now];
    if (taken.flags & TypeFlags.AnyOrUnknown) return;
    // A program reads nothing from `void`.
    if (isOutput && old.flags & TypeFlags.Void) return;
    if (isDeferred(now) && now.flags !== old.flags && (isObject(old) || isDeferred(old))) return;
    for (const one of alternativesOf(this.#checker, given)) {
      if (alternativesOf(this.#checker, taken).includes(one)) continue;
      const other = this.#counterpart(one, taken);
      if (other !== undefined) this.#compareAlternative(isOutput ? other : one, isOutput ? one : other, place);
      else if (!this.#checker.isTypeAssignableTo(one, taken)) this.#report(place);
    }
  }

  #counterpart(type: Type, union: Type): Type | undefined {
    if (isPlain(type)) return undefined;
    const alike = alternativesOf(this.#checker, union).filter((each) =>
      isObject(type) ? isObject(each) : each.flags === type.flags,
    );
    return closest(type, alike, (each) => traitsOfType(this.#checker, each));
  }

  #compareAlternative(old: Type, now: Type, place: Place): void {
    const key = `${old.id} ${now.id} ${place.use}`;
    if (this.#compared.has(key)) return;
    this.#compared.add(key);
    if (place.use !== 'fake') this.#reached.add(old);
    if (this.#compareAsGeneric(old, now, place)) return;
    if (isObject(old)) this.#compareObjects(old, now, place);
    else this.#compareLists(operandsOf(old), operandsOf(now), place);
  }

  /** Compares `Runs<A>` as `Runs` and `A`, because the members of a generic type can lead to new types for ever. */
  #compareAsGeneric(old: Type, now: Type, place: Place): boolean {
    const [before, after] = [this.#instantiationOf(old), this.#instantiationOf(now)];
    if (before === null || after === null || before.generic === old) return false;
    if (before.name !== after.name) return false;
    // Tuples have no name, and differ only in their elements.
    if (before.name !== null || before.args.length !== after.args.length)
      this.#compare(before.generic, after.generic, place);
    this.#compareLists(before.args, after.args, place);
    return true;
  }

  #instantiationOf(type: Type): { name: string | null; generic: Type; args: readonly Type[] } | null {
    if (type.isTypeReference()) {
      return { name: nameOf(type.getSymbol()), generic: type.getTarget(), args: this.#checker.getTypeArguments(type) };
    }
    const alias = type.getAliasSymbol();
    if (alias === undefined || !type.isConditionalType()) return null;
    const generic = this.#checker.getDeclaredTypeOfSymbol(alias);
    return { name: alias.name, generic, args: type.getAliasTypeArguments() };
  }

  #compareObjects(old: Type, now: Type, { use, path }: Place): void {
    const checker = this.#checker;
    const name = nameOf(old.getAliasSymbol() ?? old.getSymbol()) ?? '';
    const isFaked = use === 'fake' && FAKED_CLASSES.includes(name);
    const isOurs = (hasPrivateMembers(checker, old) && !isFaked) || (use === 'input' && HANDED_BACK.includes(name));
    const place: Place = { use: isOurs ? 'output' : use, path };
    this.#compareMembers(old, now, place);
    for (const { keyType, valueType } of checker.getIndexInfosOfType(old)) {
      const index = checker.getIndexInfosOfType(now).find((each) => each.keyType === keyType);
      // An array has become an iterable, whose members are compared above.
      if (index === undefined && use === 'input' && checker.isArrayType(old)) continue;
      this.#compare(valueType, index?.valueType, place);
    }
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      const [olds, nows] = [checker.getSignaturesOfType(old, kind), checker.getSignaturesOfType(now, kind)];
      for (const [at, signature] of olds.entries()) {
        if (isInternal(signature.declaration)) continue;
        // Of overloads that look alike, the one at the same position wins.
        const candidates = [...nows.slice(at), ...nows.slice(0, at)];
        const successor = closest(signature, candidates, (each) => traitsOfSignature(checker, each));
        if (successor === undefined) this.#report(place);
        else this.#compareSignatures(signature, successor, place);
      }
    }
  }

  #compareMembers(old: Type, now: Type, { use, path }: Place): void {
    const [olds, nows] = [membersOf(this.#checker, old), membersOf(this.#checker, now)];
    const placeOf = (name: string, member: Member) => ({ use, path: `${nameOf(member.getParent()) ?? path}.${name}` });
    for (const [name, member] of olds) {
      if (isInternal(member.declarations[0])) continue;
      const successor = nows.get(name);
      // An input may turn from an array into a readonly one, and lose `push`.
      if (successor === undefined && use !== 'output' && isFromLibrary(member.declarations[0])) continue;
      if (successor === undefined) this.#report(placeOf(name, member), 'a removed name');
      else if (isInternal(successor.declarations[0])) this.#report(placeOf(name, member), 'internal now');
      else this.#compareValues(member, successor, placeOf(name, member));
    }
    if (use === 'output') return;
    for (const [name, member] of nows) {
      const before = olds.get(name);
      const wasRequired = before !== undefined && !isOptional(before);
      if (!isOptional(member) && !wasRequired) this.#report(placeOf(name, member), 'a new required member');
    }
  }

  #compareSignatures(old: Signature, now: Signature, place: Place): void {
    // Such methods, like an array's `flat`, lead to new types for ever.
    if (isFromLibrary(old.declaration) && old.getTypeParameters().length > 0) return;
    const checker = this.#checker;
    const result = { ...place, path: `${place.path}()` };
    this.#compare(checker.getReturnTypeOfSignature(old), checker.getReturnTypeOfSignature(now), result);
    const use = USE_OF_PARAMETERS[place.use];
    if (use === null) return;
    if (use === 'input' && requiredParameters(now) > requiredParameters(old)) this.#report({ ...result, use });
    for (const [at, { name }] of old.getParameters().entries()) {
      const parameter = { use, path: `${place.path}(${name})` };
      if (at >= now.parameters.length && !now.hasRestParameter) this.#report(parameter, 'a removed name');
      else this.#compare(checker.getParameterType(old, at), checker.getParameterType(now, at), parameter);
    }
    const constraintsOf = (signature: Signature) =>
      signature
        .getTypeParameters()
        .map((each) => checker.getConstraintOfTypeParameter(each) ?? checker.getUnknownType());
    this.#compareLists(constraintsOf(old), constraintsOf(now), { use, path: `${place.path}<>` });
  }
}
