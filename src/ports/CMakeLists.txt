seshat_layer(ports
  PUBLIC seshat::base)
