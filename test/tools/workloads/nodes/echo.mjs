import { node, send, serve, variant } from './node.mjs';

const variants = {
  right: ({ echo }) => ({ echo }),
  'own-format'({ echo }) {
    send(node.first, { in_reply_to: 'a-1' });
    send('lin-tso', { type: 'ts', msg_id: 'a-2' });
    return { echo };
  },
  constant: () => ({ echo: 'Please echo 35' }),
  'extra-field': ({ echo }) => ({ echo, node: node.id }),
};
serve({ echo: variants[variant] });
