/** Which variables a node of a syntax tree declares, and whether it reads one. */

import type { AnyNode, Identifier } from 'acorn';

/** Without those of imports, and of the nodes inside it. */
export function declaredBy(node: AnyNode): readonly string[] {
  if (node.type === 'CatchClause') return namesIn(node.param);
  const own = 'id' in node ? namesIn(node.id) : [];
  return 'params' in node ? [...own, ...node.params.flatMap(namesIn)] : own;
}

/** False for the name of a property, a method or a label. */
export function isVariable(node: Identifier, parent: AnyNode): boolean {
  if ('label' in parent || parent.type === 'MetaProperty') return false;
  if (parent.type === 'MemberExpression') return parent.computed || parent.object === node;
  return 'computed' in parent ? parent.computed || parent.value === node : true;
}

/** The variables that a pattern declares. */
function namesIn(node: AnyNode | null | undefined): readonly string[] {
  if (node?.type === 'ArrayPattern') return node.elements.flatMap(namesIn);
  if (node?.type === 'ObjectPattern') return node.properties.flatMap(namesIn);
  if (node?.type === 'Property') return namesIn(node.value);
  if (node?.type === 'RestElement') return namesIn(node.argument);
  if (node?.type === 'AssignmentPattern') return namesIn(node.left);
  return node?.type === 'Identifier' ? [node.name] : [];
}
