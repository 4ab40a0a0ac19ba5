import { node, serve, variant } from './node.mjs';

const variants = {
  right: ({ echo }) => ({ echo }),
  constant: () => ({ echo: 'Please echo 35' }),
  'extra-field': ({ echo }) => ({ echo, node: node.id }),
};
serve({ echo: variants[variant] });
