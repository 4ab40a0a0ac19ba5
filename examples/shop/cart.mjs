// A cart is an observed-remove set (Shapiro et al., "A Comprehensive Study of Convergent and Commutative Replicated
// Data Types", 2011): each addition gets an id, and the cart remembers the removed ids. A removal affects only the
// additions that it has seen, so an item that another device adds concurrently stays.

export function combine(carts) {
  const removed = new Set(carts.flatMap((cart) => cart.removed));
  const lines = carts.flatMap((cart) => Object.entries(cart.lines));
  return { lines: Object.fromEntries(lines.filter(([id]) => !removed.has(id))), removed: [...removed] };
}

export const add = (cart, item) => ({ ...cart, lines: { ...cart.lines, [crypto.randomUUID()]: item } });

export function remove(cart, item) {
  const ids = Object.keys(cart.lines).filter((id) => cart.lines[id] === item);
  return combine([cart, { lines: {}, removed: ids }]);
}

export const listItems = (cart) => [...new Set(Object.values(cart.lines))].sort();
