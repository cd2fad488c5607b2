/** A TypeDoc plugin. A destructured parameter has no name, so it gets one from its type. */

interface Reflection {
  name: string;
  readonly type?: { readonly name?: string; readonly typeArguments?: readonly { readonly name?: string }[] };
}

interface Application {
  readonly converter: { on(event: string, listener: (context: unknown, reflection: Reflection) => void): void };
}

export function load({ converter }: Application): void {
  converter.on('resolveReflection', (_context, reflection) => {
    if (reflection.name !== '__namedParameters') return;
    const { name, typeArguments } = reflection.type ?? {};
    const type = (name === 'Pick' ? typeArguments?.[0]?.name : name) ?? '';
    reflection.name = /(?:Bounds|Config|Event|Instance|Rules|Selection)$/.exec(type)?.[0].toLowerCase() ?? 'options';
  });
}
