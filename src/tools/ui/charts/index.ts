/**
 * Draws XState machines as SVG, without a browser or a network, so that a test can compare a committed drawing with its
 * machine. docs/visualize.md#draw-any-xstate-machine shows how.
 * @module actorum/charts
 */

export { type DrawOptions, drawChart } from './draw/index.ts';
