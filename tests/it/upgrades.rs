//! Data directories written by each release open whole.
