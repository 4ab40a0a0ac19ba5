/** What the server uses of this folder. */

export { type ActorStep, ChartActor, emit, listen } from './chart-actor.ts';
export { eventText } from './introspection/labels.ts';
export {
  checkXStateVersion,
  type Exported,
  isNamed,
  MODULE_MACHINES,
  machinesIn,
} from './introspection/machines.ts';
export { type ChartModel, definitionOf, modelOf } from './introspection/model.ts';
export { findUnknownNames } from './introspection/unknown-names.ts';
export { stateText } from './plain-data.ts';
export {
  type Disk,
  FAILURE_DETECTOR_TIMERS,
  type Ports,
  type ScannedItem,
  type Timers,
  timerOf,
} from './ports.ts';
export { createStepper } from './step.ts';
