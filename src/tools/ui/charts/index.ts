/**
 * Draws XState machines as SVG, without a browser or a network, so that a test can compare a committed drawing with its
 * machine. docs/charts.md shows how.
 * @module actorum/charts
 */

export { type DrawOptions, drawChart } from './draw/index.ts';
