import { assign, createMachine } from 'xstate';

/** The same chart, but its nodes ignore these events after a time. A restart does not help for long. */
function plantHang(machine, types, afterMs) {
  const { config, implementations } = machine;
  const after = { ...config.after, [afterMs]: { actions: assign({ isHung: true }) } };
  const hanging = createMachine({ ...config, ...(afterMs > 0 && { after }) }, implementations);
  const transition = hanging.transition.bind(hanging);
  hanging.transition = (snapshot, event, scope) => {
    const type = event.command?.request?.type ?? event.request?.type ?? event.type;
    const isHung = afterMs === 0 || snapshot.context.isHung;
    return isHung && types.some((one) => type === one || type.startsWith(`${one}.`))
      ? snapshot
      : transition(snapshot, event, scope);
  };
  return hanging;
}

export function withHang(definition, types, afterMs) {
  const roles = definition.roles.map((role) => ({ ...role, node: plantHang(role.node, types, afterMs) }));
  return { ...definition, roles };
}
