/**
 * The parts of RxJS that we use. The package's entry point loads 223 files, which takes longer than everything else
 * that a client loads. These are 24 of them, with the same classes. Types come from `rxjs` itself.
 */
export { BehaviorSubject } from 'rxjs/internal/BehaviorSubject';
export { Observable } from 'rxjs/internal/Observable';
export { filter } from 'rxjs/internal/operators/filter';
export { map } from 'rxjs/internal/operators/map';
export { takeWhile } from 'rxjs/internal/operators/takeWhile';
export { observable } from 'rxjs/internal/symbol/observable';
export { isObservable } from 'rxjs/internal/util/isObservable';
